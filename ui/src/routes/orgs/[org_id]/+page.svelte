<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import Current from '#lib/components/Current.svelte';
  import Figure from '#lib/components/Figure.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import { orUnknown } from '#lib/components/tone.ts';
  import { createFormation, formationPage } from '#lib/formations/acts.ts';
  import DocumentHistory from '#lib/organizations/DocumentHistory.svelte';
  import Move from '#lib/organizations/Move.svelte';
  import FlowCharts from '#lib/overview/FlowCharts.svelte';
  import { commandLine } from '#lib/text/shell.ts';
  import { amount, byteSize } from '#lib/text/units.ts';

  let { params } = $props();
  const usage = $derived(read('/orgs/{org_id}/usage', params));
  const move = $derived(read('/orgs/{org_id}/move', params).data);
</script>

<!-- A move that has begun explains why nothing below it changes. -->
{#if move && move.state !== 'running'}<Move org_id={params.org_id} {move} />{/if}
<Part title="Formations" offers={[createFormation(params)]}>
  <Table
    label="Formations"
    listing={{
      noun: 'formation',
      sorts: { Formation: 'app_id', State: 'status', Policy: 'enrollment_policy', Documents: 'documents' },
      shows: [
        ['status:active', 'active'],
        ['status:suspended', 'suspended'],
      ],
    }}
    source={read('/orgs/{org_id}/formations', params, listQuery())}
    key={({ app_id }) => app_id}
    columns={['Formation', 'State', 'Policy', 'Mesh ID', 'Connected', 'Devices', 'Documents']}
    numeric={['Connected', 'Devices', 'Documents']}
    empty="No formations yet. A formation is one mesh of devices."
    command={commandLine('formation create', ['field'], { org: params.org_id })}
  >
    {#snippet cells(formation)}
      {const use = $derived(usage.data?.by_formation.find(({ app_id }) => app_id === formation.app_id))}
      <td><a href={formationPage(formation)}><Name text={formation.app_id} /></a></td>
      <td>
        <State
          {...orUnknown({ tone: formation.status === 'active' ? 'well' : 'off', text: formation.status })}
        />
      </td>
      <td>{formation.enrollment_policy.toLowerCase()}</td>
      <td><code>{formation.mesh_id}</code></td>
      <td><Current>{use && amount(use.connected)}</Current></td>
      <td>{use && amount(use.certificates.used)}</td>
      <td>{amount(use?.documents.used ?? formation.documents)}</td>
    {/snippet}
  </Table>
</Part>
<FlowCharts org={params.org_id} />
<Part title="Quotas">
  <Loaded source={usage}>
    {#snippet children(use)}
      <div class="figures">
        <Figure label="Formations" {...use.formations} /><Figure label="Sinks" {...use.sinks} /><Figure
          label="Enrollments this hour"
          {...use.enrollments_last_hour}
        /><Figure
          label="Undelivered journal"
          used={use.undelivered_journal_bytes}
          allowed={use.journal_bytes.allowed}
          format={byteSize}
        />
      </div>
    {/snippet}
  </Loaded>
</Part>
<DocumentHistory org_id={params.org_id} />
{#if move?.state === 'running'}<Move org_id={params.org_id} {move} />{/if}
