<script lang="ts">
  import type { Snippet } from 'svelte';
  import Name from '#lib/components/Name.svelte';

  let { title, about, children }: { title: string; about?: string; children?: Snippet } = $props();
</script>

<div class="row">
  <div class="grow">
    <h1><Name text={title} /></h1>
    {#if about}<p class="quiet">{about}</p>{/if}
  </div>
  {#if children}<div class="row">{@render children()}</div>{/if}
</div>

<style>
  h1 {
    display: -webkit-box;
    overflow: hidden;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 2;
    line-clamp: 2;
  }
</style>
