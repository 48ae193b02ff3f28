<script lang="ts">
  import { read } from '$lib/api/cache';
  import { flow } from '$lib/api/flow.svelte';
  import type { InOrganization } from '$lib/api/routes';
  import { session } from '$lib/api/session.svelte';
  import Empty from '$lib/components/Empty.svelte';
  import Notice from '$lib/components/Notice.svelte';
  import Part from '$lib/components/Part.svelte';
  import Skeleton from '$lib/components/Skeleton.svelte';
  import { allCompleteness } from '$lib/formations/completeness';
  import OrganizationTable from '$lib/organizations/OrganizationTable.svelte';
  import FirstSteps from '$lib/overview/FirstSteps.svelte';
  import FlowCharts from '$lib/overview/FlowCharts.svelte';
  import Needs from '$lib/overview/Needs.svelte';
  import Topology from '$lib/overview/Topology.svelte';
  import { currentNeeds } from '$lib/overview/needs';
  import { eventsBehind } from '$lib/sinks/states';

  const ORGANIZATIONS_MAX = 10;
  const needs = $derived(currentNeeds());
  const all = $derived(session.maySomewhere('organization:read') ? read('/orgs', {}).data : []);
  // A lag of a few events is normal; ordering by it would shuffle the rows every second.
  const lag = (organization: InOrganization) => Math.floor(Math.log10(1 + eventsBehind(organization) / 100));
  const organizations = $derived(
    all?.toSorted((one, other) => lag(other) - lag(one)).slice(0, ORGANIZATIONS_MAX) ?? [],
  );
  const known = $derived(all && flow.loaded && (!session.may('cluster:read') || read('/cluster', {}).data));
  const completeness = $derived(allCompleteness());
</script>

<h1 class="unseen">Overview</h1>
{#if !session.current?.grants.length}
  <Empty
    text="You are signed in, but have no roles yet. Ask an administrator to grant one to {session.current
      ?.name}."
  />
{:else}
  <Part title="Needs attention">
    {#if needs.length}
      <Needs {needs} />
    {:else if known && (!completeness || completeness.data || completeness.problem)}
      <Notice tone="well">Nothing needs attention.</Notice>
    {:else}
      <Skeleton />
    {/if}
  </Part>
  {#if known}
    {#if organizations.length <= 1 && session.may('organization:create')}
      <FirstSteps organization={organizations[0]} />
    {/if}
    <Topology {organizations} />
    <FlowCharts />
    {#if organizations.length}
      <Part title="Organizations">
        <OrganizationTable rows={organizations} />
      </Part>
    {/if}
  {/if}
{/if}
