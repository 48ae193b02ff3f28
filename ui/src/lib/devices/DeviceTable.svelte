<!-- @component A formation's devices, each with its state and its path to the gateway. -->
<script lang="ts">
  import { param, pickParams } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import { type InFormation, urlOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Export from '#lib/components/Export.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { ifCurrent } from '#lib/components/tone.ts';
  import Labels from '#lib/devices/Labels.svelte';
  import LastContact from '#lib/devices/LastContact.svelte';
  import { SELECTOR_EXAMPLE } from '#lib/devices/labels.ts';
  import { hasConnection } from '#lib/devices/paths.ts';
  import {
    type Device,
    STATES,
    deviceId,
    deviceName,
    devicePage,
    isMuted,
    mute,
    presenceReason,
    presenceState,
    readVia,
    unmute,
  } from '#lib/devices/presence.ts';
  import { coordinates, latestValues, readWithUnits, unitOnMap } from '#lib/devices/units.ts';
  import ClockFault from '#lib/documents/ClockFault.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { inWords } from '#lib/text/names.ts';
  import { TIME_UNITS, amount, exactQuantity } from '#lib/text/units.ts';

  /** Maximum number of a unit's values in its row. */
  const ROW_VALUES_MAX = 2;

  interface Props {
    formation: InFormation;
    /** Leaves out the search, what is expected of each device, and all of its unit but the callsign. */
    brief?: boolean;
  }
  let { formation, brief = false }: Props = $props();
  const query = $derived({
    ...(brief ? { limit: 15 } : { ...listQuery(), ...pickParams('selector'), limit: 25 }),
    sort: param('sort') || 'node_id',
  });
  const readDevices = (units?: true) =>
    read('/orgs/{org_id}/formations/{app_id}/devices', formation, { ...query, units });
  const { source, unitProblem } = $derived(readWithUnits(formation, readDevices));
  // The columns stay while a search loads or finds only devices without a unit.
  let hadUnits = false;
  const hasUnits = $derived(!brief && (hadUnits ||= !!source.data?.some(({ unit }) => unit)));
  let hadLabels = false;
  const hasLabels = $derived(!brief && (hadLabels ||= !!source.data?.some(({ labels }) => labels)));
  const exportPath = $derived(
    urlOf('/orgs/{org_id}/formations/{app_id}/device-export', formation, {
      ...pickParams('q', 'filter', 'selector', 'sort'),
      units: (session.may('document:read', formation) && !unitProblem) || undefined,
    }),
  );
  const sorts = { Device: 'node_id', State: 'state', 'Last contact': 'last_contact' };
  const shows: [string, string][] = [
    ...STATES.map((state): [string, string] => [`state:${state}`, inWords(state)]),
    ['muted:true', 'muted'],
  ];

  function relayOf(device: Device) {
    const via = readVia(formation, device);
    if (!via) return undefined;
    const among = (devices?: Device[]) => devices?.find(({ endpoint_id }) => endpoint_id === via);
    return (
      among(source.data) ??
      among(read('/orgs/{org_id}/formations/{app_id}/devices', formation).data) ?? { endpoint_id: via }
    );
  }
</script>

{#if unitProblem && source.data}
  <Notice tone="warn">Failed to load callsigns and positions: {unitProblem.message}</Notice>
{/if}
<Table
  label="Devices"
  listing={brief ? undefined : { noun: 'device', sorts, shows }}
  {sorts}
  {source}
  filters={brief ? [] : ['selector']}
  scrolls={hasUnits || hasLabels}
  key={deviceId}
  columns={[
    'Device',
    'State',
    'Last contact',
    ...(hasLabels ? ['Labels'] : []),
    ...(hasUnits ? ['Position', 'Latest values'] : []),
    'Relay',
    'Round trip',
    'Outstanding',
    ...(brief ? [] : ['Interval', '']),
  ]}
  numeric={['Round trip', 'Outstanding', 'Interval']}
  empty="No devices yet. A device is listed once it is imported or added, has connected, or has a certificate or a heartbeat."
>
  {#snippet controls()}
    {#if session.may('certificate:read', formation)}
      <Filter name="selector" label="Selector" placeholder="{SELECTOR_EXAMPLE}, then Enter" onEnter />
    {/if}
    <Export path={exportPath}>Export CSV</Export>{/snippet}
  {#snippet cells(device)}
    {const unit = $derived(device.unit)}
    {const relay = $derived(relayOf(device))}
    {const isConnected = $derived(hasConnection(device))}
    <td class="name">
      <a href={devicePage(formation, deviceId(device))}><Name text={deviceName(device)} /></a>
      {#if unit?.callsign && unit.callsign !== device.node_id}<p><Name text={unit.callsign} /></p>{/if}
    </td>
    <td>
      <State {...presenceState(device)} />
      {#if presenceReason(device)}<small title={device.explanation}>{presenceReason(device)}</small>{/if}
      {#if isMuted(device)}
        <small>
          {device.state === 'silent' ? '' : 'muted'} until <Time at={device.muted_until} only="clock" />
        </small>
      {/if}
    </td>
    <td>
      <LastContact {isConnected} at={device.last_contact} only="age" />
    </td>
    {#if hasLabels}<td class="labels"><Labels {formation} labels={device.labels ?? {}} /></td>{/if}
    {#if hasUnits}
      <td>
        {#if unit?.position}
          <a class="position" href={unitOnMap(formation, unit.doc_id)} title="Show on map">
            {coordinates(unit.position, 4)}
          </a>
          <p class="quiet"><Time at={unit.last_modified} only="age" /></p>
        {/if}
        <ClockFault time={unit?.device_time} />
      </td>
      <td>
        {#each unit ? latestValues(unit).slice(0, ROW_VALUES_MAX) : [] as [path, text] (path)}
          <span class="value">
            <span class="quiet"><Name text={path} /></span>
            <Name {text} />
          </span>
        {/each}
      </td>
    {/if}
    <td class={{ name: relay }}>
      {#if relay}<a href={devicePage(formation, relay.endpoint_id)}><Name text={deviceName(relay)} /></a>{/if}
    </td>
    <td>
      {ifCurrent(isConnected) && typeof device.round_trip_ms === 'number'
        ? `${amount(device.round_trip_ms)} ms`
        : ''}
    </td>
    <td>{device.outstanding ? amount(device.outstanding) : ''}</td>
    {#if !brief}
      <td>
        {exactQuantity(device.interval_ms, TIME_UNITS) || '–'}
        {#if device.has_own_interval}<small>(own)</small>{/if}
      </td>
      <td>
        {#if device.endpoint_id}<ActButton
            act={(isMuted(device) ? unmute : mute)(formation, device)}
            inRow
          />{/if}
      </td>
    {/if}
  {/snippet}
</Table>

<style>
  /* Stacked rows have room for these on the same line. */
  p {
    @container (width < 720px) {
      display: inline;
      margin-left: 4px;
    }
  }
  .name {
    min-width: 13ch;
  }
  .labels {
    min-width: 16ch;
  }
  .position,
  .value {
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }
  .value {
    display: inline-block;
    overflow: hidden;
    max-width: 22ch;
    margin-right: 8px;
    text-overflow: ellipsis;
    vertical-align: bottom;
  }
</style>
