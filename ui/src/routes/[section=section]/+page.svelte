<!-- @component Leads to a page of the current formation or organization, as soon as there is one. -->
<script lang="ts">
  import { goto } from '$app/navigation';
  import { to } from '#lib/address.ts';
  import Empty from '#lib/components/Empty.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';
  import { readFormations, readOrganizations, sectionPage } from '#lib/shell/current.ts';
  import { breadcrumbs } from '#lib/shell/destinations.ts';

  let { params } = $props();
  const isOfOrganization = $derived(params.section === 'sinks');
  const owners = $derived(isOfOrganization ? readOrganizations() : readFormations());
  const target = $derived(sectionPage(params.section));
  $effect(() => {
    if (target) void goto(target + location.search, { replace: true });
  });
</script>

<Heading title={breadcrumbs()[0].title} />
{#if owners?.problem}
  <Failure problem={owners.problem} retry={() => owners.refresh()} />
{:else if target || (owners && !owners.data)}
  <Skeleton />
{:else}
  <Empty
    text="This page belongs to {isOfOrganization
      ? 'an organization'
      : 'a formation'}, and there is none that you can view yet."
  >
    <a class="button primary" href={to`/`}>Get started</a>
  </Empty>
{/if}
