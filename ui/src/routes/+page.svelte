<script lang="ts">
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Empty from '#lib/components/Empty.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';
  import { formationName } from '#lib/formations/acts.ts';
  import OrganizationTable from '#lib/organizations/OrganizationTable.svelte';
  import FirstSteps from '#lib/overview/FirstSteps.svelte';
  import Fleet from '#lib/overview/Fleet.svelte';
  import FlowCharts from '#lib/overview/FlowCharts.svelte';
  import Needs from '#lib/overview/Needs.svelte';
  import Topology from '#lib/overview/Topology.svelte';
  import { currentNeeds, needsAreKnown } from '#lib/overview/needs.ts';
  import { currentFormation } from '#lib/shell/current.ts';
  import { eventsBehind, isTroubled } from '#lib/sinks/states.ts';
  import { amount } from '#lib/text/units.ts';

  const ORGANIZATIONS_MAX = 10;
  const needs = $derived(currentNeeds());
  const formation = $derived(currentFormation());
  const first = $derived(
    session.maySomewhere('organization:read')
      ? read('/orgs', {}, { limit: ORGANIZATIONS_MAX, total: true })
      : undefined,
  );
  const troubled = $derived(new Set(flow.sinks.filter(isTroubled).map(({ org_id }) => org_id)));
  // A lag of a few events is normal; ordering by it would shuffle the rows every second.
  const urgency = (org_id: string) =>
    Math.floor(Math.log10(1 + eventsBehind({ org_id }) / 100)) + Number(troubled.has(org_id));
  // The flow covers all organizations, so the most urgent ones are shown wherever they are in the list.
  const organizations = $derived.by(() => {
    const listed = new Map(first?.data?.map((one) => [one.org_id, one]));
    const urgent = first ? Object.keys(flow.latest).filter(urgency) : [];
    return [...new Set([...urgent.sort((one, other) => urgency(other) - urgency(one)), ...listed.keys()])]
      .slice(0, ORGANIZATIONS_MAX)
      .flatMap((org_id) => listed.get(org_id) ?? read('/orgs/{org_id}', { org_id }).data ?? []);
  });
  const known = $derived(
    (!first || first.data) && flow.loaded && (!session.may('cluster:read') || read('/cluster', {}).data),
  );
</script>

<h1 class="unseen">Overview</h1>
{#if !session.current?.grants.length}
  <Empty
    text="You are signed in, but have no roles yet. Ask an administrator to grant one to {session.current
      ?.name}."
  />
{:else}
  <section aria-label="Needs attention">
    {#if needs.length}
      <h2>Needs attention</h2>
      <Needs {needs} />
    {:else if needsAreKnown()}
      <Notice tone="well">Nothing needs attention.</Notice>
    {:else}
      <Skeleton />
    {/if}
  </section>
  {#if known}
    {#if organizations.length <= 1 && session.may('organization:create')}
      <FirstSteps organization={organizations[0]} />
    {/if}
    {#if formation}
      {#key formationName(formation)}<Fleet {formation} />{/key}
    {/if}
    <Topology />
    <FlowCharts />
    {#if organizations.length}
      <Part title="Organizations">
        <OrganizationTable rows={organizations} />
        {#if first?.hasMore}
          <p><a href={to`/orgs`}>All {first.total ? amount(first.total) : ''} organizations</a></p>
        {/if}
      </Part>
    {/if}
  {/if}
{/if}
