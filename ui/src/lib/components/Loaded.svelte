<!-- @component Shows a resource, or its loading or error state. -->
<script lang="ts" generics="T">
  import type { Snippet } from 'svelte';
  import { Resource } from '#lib/api/cache.ts';
  import Failure from '#lib/components/Failure.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';

  let { source, children, gone }: { source: Resource<T>; children: Snippet<[T]>; gone?: Snippet } = $props();
</script>

{#if source.data !== undefined}
  {@render children(source.data)}
{:else if gone && source.problem?.status === 404 && !source.problem.needsUpgrade}
  {@render gone()}
{:else if source.problem}
  <Failure problem={source.problem} retry={() => source.refresh()} />
{:else}
  <Skeleton />
{/if}
