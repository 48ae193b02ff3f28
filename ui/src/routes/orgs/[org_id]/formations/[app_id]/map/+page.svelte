<script lang="ts">
  import { untrack } from 'svelte';
  import { page } from '$app/state';
  import { numberParam, param, pickParams } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { type Schemas, urlOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Failure from '#lib/components/Failure.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ClockFault from '#lib/documents/ClockFault.svelte';
  import ClockFilter from '#lib/documents/ClockFilter.svelte';
  import { SELECTOR_EXAMPLE } from '#lib/devices/labels.ts';
  import KeepVersionsHint from '#lib/documents/KeepVersionsHint.svelte';
  import QueryWarnings from '#lib/documents/QueryWarnings.svelte';
  import { clockParam, hasDeviceTime } from '#lib/documents/clock.ts';
  import { withZones } from '#lib/documents/filter-times.ts';
  import { readKeptMs } from '#lib/formations/policies.ts';
  import MapView from '#lib/map/MapView.svelte';
  import SelectedUnit from '#lib/map/SelectedUnit.svelte';
  import TimeSlider from '#lib/map/TimeSlider.svelte';
  import { Poll } from '#lib/map/poll.svelte.ts';
  import { Tails } from '#lib/map/tails.svelte.ts';
  import { LABEL_FIELDS, MARKED_STATES, type Unit, unitsOf } from '#lib/map/units.ts';
  import { clockTime, zoneName } from '#lib/text/time.ts';
  import { DAY_MS, amount, counted } from '#lib/text/units.ts';

  const PAGE = { fields: LABEL_FIELDS.join(), limit: 1000 };
  /** Maximum number of pages of units, and of a trail's versions. Beyond these, the page says what is missing. */
  const UNIT_PAGES_MAX = 50;
  const TRAIL_PAGES_MAX = 5;
  const STALE_MS_DEFAULT = 600_000;

  let { params } = $props();
  const formation = $derived({ org_id: params.org_id, app_id: params.app_id });
  const collections = $derived(
    read('/orgs/{org_id}/formations/{app_id}/collections', params)
      .data?.collections.map(({ collection }) => collection)
      .filter(Boolean) ?? [],
  );
  const at = $derived(numberParam('at'));
  const clock = $derived(clockParam());
  const now = $derived(at ?? connection.now);
  const staleMs = $derived(numberParam('stale') ?? STALE_MS_DEFAULT);
  // Full-history documents have a past without a policy, but a longer slider would be too coarse.
  const pastMs = $derived(readKeptMs(formation, param('collection') || undefined) || DAY_MS);
  const createdAt = $derived(read('/orgs/{org_id}/formations/{app_id}', params).data?.created_at ?? 0);

  // Repetitions of a query share an audit entry, so its parameters must not depend on the viewport.
  const url = $derived(
    urlOf('/orgs/{org_id}/formations/{app_id}/query', formation, {
      ...pickParams('collection', 'prefix', 'selector', 'filter'),
      bbox: '-180,-90,180,90',
      at,
      clock,
      ...PAGE,
    }),
  );
  const query = new Poll<Schemas['QueryResult']>(UNIT_PAGES_MAX);
  $effect(() => query.follow(url, !at));
  // Only the present states of devices are known.
  const marked = $derived((at ? [] : MARKED_STATES).flatMap(devicesIn));
  const documents = $derived(query.result?.pages.flatMap((one) => one.documents) ?? []);
  const isTimed = $derived(hasDeviceTime(documents));
  const whose = $derived(isTimed ? `by the ${clock ?? 'device'}'s time` : '');
  const units = $derived(unitsOf(documents, clock, marked));

  const erasures = $derived(query.result?.erasures);
  const tails = $derived.by(() => {
    // After an erasure, the tails are read again.
    void erasures;
    return new Tails(
      untrack(() => formation),
      clock,
    );
  });
  $effect(() => {
    const [current, latest] = [tails, units];
    untrack(() => current.extend(latest));
  });
  $effect(() => {
    const current = tails;
    return () => current.close();
  });

  const document_id = $derived(param('unit'));
  const selected = $derived(units.find(({ key }) => key === document_id));
  const trailUrl = $derived(
    document_id &&
      urlOf(
        '/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions',
        { ...formation, document_id },
        { ...PAGE, clock },
      ),
  );
  // A link may name a document before it exists. Reading it fails then, and starts again when it is on the map.
  const isOnMap = $derived(!!selected);
  const versions = $derived(trailUrl ? new Poll<Schemas['ObservedVersion'][]>(TRAIL_PAGES_MAX) : undefined);
  $effect(() => {
    void isOnMap;
    return versions?.follow(trailUrl, true);
  });
  const trail = $derived(unitsOf(versions?.result?.pages.flat() ?? [], clock).toReversed());

  /** On a phone, the further filters would push the map out of the window. */
  let showsAllFilters = $state(['selector', 'prefix', 'collection', 'stale', 'clock'].some(param));

  /** The keys of a cluster that no zoom separates. The table then lists only these. */
  let stacked = $state.raw<Set<string>>();
  let list = $state<HTMLElement>();
  const listed = $derived(stacked ? units.filter(({ key }) => stacked?.has(key)) : units);

  /** Finding the documents of devices is an audited scan, so it waits until there is such a device. */
  function devicesIn(state: string): Schemas['DevicePresenceView'][] {
    const list = (limit: number, units?: true) =>
      read('/orgs/{org_id}/formations/{app_id}/devices', formation, {
        filter: `state:${state}`,
        limit,
        units,
      }).data ?? [];
    return list(1).length ? list(PAGE.limit, true) : [];
  }

  function listOnly(members: Unit[]) {
    stacked = new Set(members.map(({ key }) => key));
    list?.scrollIntoView({ block: 'center' });
  }

  /** Without a view, the map centers on the unit. */
  const hrefOf = (unit: string) =>
    urlOf(page.url.pathname, {}, { ...Object.fromEntries(page.url.searchParams), unit, view: undefined });
</script>

<!-- A second row of filters would push the slider below the window. -->
<div class="row filters" style:--long-filter-width="140px">
  <Filter name="filter" label="Filter" placeholder="battery < 20, then Enter" onEnter convert={withZones} />
  <button class="more" aria-expanded={showsAllFilters} onclick={() => (showsAllFilters = !showsAllFilters)}>
    More filters
  </button>
  <div class={['further', { 'wide-only': !showsAllFilters }]}>
    {#if session.may('certificate:read', formation)}
      <Filter name="selector" label="Devices" placeholder={SELECTOR_EXAMPLE} onEnter />
    {/if}
    <Filter name="prefix" label="Key prefix" />
    <Filter name="collection" label="Collection" choices={[['', 'all'], ...collections]} />
    <Filter
      name="stale"
      label="Stale after"
      choices={[
        ['60000', '1 min'],
        ['', '10 min'],
        ['3600000', '1 h'],
        [String(DAY_MS), '1 d'],
      ]}
    />
    <Filter name="at" label="As of ({zoneName()})" time />
    <ClockFilter isRelevant={isTimed} />
  </div>
</div>
{#if query.problem}<Failure problem={query.problem} />{/if}
{#if query.result}
  {#if query.result.hasMore}
    <Notice tone="warn">
      Only the first {amount(units.length)} positions are shown. Filter by collection or key to see the others.
    </Notice>
  {/if}
  <QueryWarnings {formation} pages={query.result.pages} isPast={!!at} ignoredParameter="fields" />
  <MapView
    {units}
    selectedKey={document_id}
    {trail}
    tails={tails.of(units).filter(([{ key }]) => key !== document_id)}
    summary={query.result.url === url ? `${counted(units.length, 'document')} on the map` : 'Loading…'}
    {now}
    {staleMs}
    onstack={listOnly}
  >
    {#snippet details()}
      <SelectedUnit {formation} {document_id} unit={selected} {at}>
        {#if trail.length > 1}
          Its trail has {versions?.result?.hasMore ? 'the latest ' : ''}{amount(trail.length)} positions since
          {clockTime(trail[0].time)}{whose && `, ${whose}`}.
        {:else if versions?.result?.pages.flat().length === 1}
          <KeepVersionsHint {formation} />
        {/if}
      </SelectedUnit>
    {/snippet}
    <TimeSlider
      {whose}
      from={Math.min(now, Math.max(createdAt, connection.now - pastMs))}
      requestedAt={query.result.url === url ? query.result.requestedAt : undefined}
    />
  </MapView>
  {#if versions?.problem}<Failure problem={versions.problem} />{/if}
  <div class="stack" bind:this={list}>
    {#if stacked}
      <Notice tone="off" role="status">
        Listing the {counted(listed.length, 'document')} at one spot.
        {#snippet actions()}<button onclick={() => (stacked = undefined)}>List all</button>{/snippet}
      </Notice>
    {/if}
    <Table
      label="Positions"
      rows={listed}
      key={({ key }) => key}
      filters={['filter', 'selector', 'collection', 'prefix', 'at']}
      columns={['Document', 'Name', 'Latitude', 'Longitude', 'Changed']}
      numeric={['Latitude', 'Longitude', 'Changed']}
      empty="No document has coordinates. The map looks for fields such as lat and lon or latitude and longitude, and for GeoJSON points. A collection policy can name other fields."
    >
      {#snippet cells({ key, label, position, time, deviceTime, state })}
        <td><a href={hrefOf(key)} aria-current={key === document_id || undefined}><Name text={key} /></a></td>
        <td>
          {#if label !== key}<Name text={label} />{/if}
          {#if state}<State tone={state === 'silent' ? 'warn' : 'off'} text={state} />{/if}
          <ClockFault time={deviceTime} isExpected={isTimed} />
        </td>
        <td>{position.latitude.toFixed(5)}</td>
        <td>{position.longitude.toFixed(5)}</td>
        <td class="quiet">
          <Time at={time} only={at ? 'clock' : 'age'} />{now - time > staleMs ? ', stale' : ''}
        </td>
      {/snippet}
    </Table>
  </div>
{:else if !query.problem}
  <Skeleton />
{/if}

<style>
  .further:not(.wide-only) {
    display: contents;
  }
  @media (width >= 760px) {
    .further {
      display: contents;
    }
    .more {
      display: none;
    }
  }
</style>
