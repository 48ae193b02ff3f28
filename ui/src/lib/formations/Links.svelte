<!-- @component The links to a formation's devices, with their traffic, quality and outstanding documents. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import Current from '#lib/components/Current.svelte';
  import Id from '#lib/components/Id.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { ifCurrent } from '#lib/components/tone.ts';
  import LastContact from '#lib/devices/LastContact.svelte';
  import { STATES, deviceName, devicePage, presenceReason, presenceState } from '#lib/devices/presence.ts';
  import { checkLinks, dismissOutstanding, qualityOf, setBudget } from '#lib/formations/links.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { inWords } from '#lib/text/names.ts';
  import { commandLine } from '#lib/text/shell.ts';
  import { amount, byteSize, counted } from '#lib/text/units.ts';

  const NUMERIC = ['Outstanding', 'Traffic'];

  let { org_id, app_id }: InFormation = $props();
  const formation = $derived({ org_id, app_id });
  const startNode = $derived(
    `${commandLine('token create', [app_id], { org: org_id, label: 'unit-1', uses: '1', join: true })} |\n  peat-gateway mesh-node --name unit-1 --join-file -`,
  );
  const rejected = $derived(read('/completeness', {}, formation).data?.[0]?.gaps_by_reason.device_rejected);
  const budget = $derived(read('/orgs/{org_id}/formations/{app_id}/links/budget', formation).data);
</script>

<Part title="Device connections" offers={[checkLinks(formation), setBudget(formation, budget?.hourly_bytes)]}>
  <Table
    label="Device connections"
    listing={{
      noun: 'device',
      sorts: {
        Device: 'node_id',
        State: 'state',
        Outstanding: 'outstanding',
        Traffic: 'bytes',
        Link: 'round_trip_ms',
        'Last check': 'checked_at',
      },
      shows: [
        ...STATES.filter((state) => state !== 'never_seen' && state !== 'not_enrolled').map(
          (state): [string, string] => [`state:${state}`, inWords(state)],
        ),
        ['complete:false', 'catching up'],
      ],
    }}
    source={read('/orgs/{org_id}/formations/{app_id}/links', formation, listQuery())}
    key={({ endpoint_id }) => endpoint_id}
    columns={['Device', 'State', ...NUMERIC, 'Link', 'Last check']}
    numeric={NUMERIC}
    empty={rejected
      ? `No devices are connected. The gateway rejected ${counted(rejected, 'device')} without a valid certificate.`
      : 'No devices have connected yet.'}
    command={startNode}
  >
    {#snippet cells(link)}
      <td>
        <a href={devicePage(formation, link.endpoint_id)}><Name text={deviceName(link)} /></a>
      </td>
      <td>
        {#if link.state}<State {...presenceState({ state: link.state, reason: link.reason })} />{/if}
        {#if presenceReason(link)}<small>{presenceReason(link)}</small>{/if}
      </td>
      <td>{amount(link.outstanding)}</td>
      <td>{byteSize(link.received_bytes + link.sent_bytes)}</td>
      <td>{qualityOf(link)}</td>
      <td>
        {#if link.checking}<Current>checking</Current>{:else}<Time at={link.checked_at} only="age" />{/if}
      </td>
    {/snippet}
    {#snippet details(link)}
      <dl>
        {#if ifCurrent(link.connected_since)}
          <dt>Connected since</dt>
          <dd><Time at={link.connected_since} /></dd>
        {:else}
          <dt>Last seen</dt>
          <dd><LastContact isConnected={link.connected} at={link.last_seen} /></dd>
        {/if}
        <dt>Endpoint ID</dt>
        <dd><Id value={link.endpoint_id} /></dd>
        <dt>Address</dt>
        <dd>{link.addresses.join(', ') || 'unknown'}</dd>
        <dt>Traffic</dt>
        <dd>{byteSize(link.received_bytes)} received, {byteSize(link.sent_bytes)} sent</dd>
        <dt>Capacity</dt>
        <dd>
          {link.capacity_bytes_per_second
            ? `at least ${amount((link.capacity_bytes_per_second * 8) / 1000)} kbit/s`
            : 'not measured'}
        </dd>
        <dt>Budget</dt>
        <dd>
          {typeof link.hourly_budget_bytes === 'number'
            ? `${byteSize(link.budget_spent_bytes)} of ${byteSize(link.hourly_budget_bytes)} used this hour`
            : 'unlimited'}
        </dd>
      </dl>
      <div class="row">
        <ActButton act={checkLinks(formation, link)} />
        <ActButton act={setBudget(formation, link.has_own_budget ? link.hourly_budget_bytes : null, link)} />
        {#if link.outstanding && !link.connected}<ActButton act={dismissOutstanding(formation, link)} />{/if}
      </div>
    {/snippet}
  </Table>
</Part>
