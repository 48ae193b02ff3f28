<script lang="ts">
  import { numberParam, param, pickParams } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import Export from '#lib/components/Export.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Name from '#lib/components/Name.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ClockFault from '#lib/documents/ClockFault.svelte';
  import ClockFilter from '#lib/documents/ClockFilter.svelte';
  import QueryForm from '#lib/documents/QueryForm.svelte';
  import QueryWarnings from '#lib/documents/QueryWarnings.svelte';
  import { documentPage } from '#lib/documents/address.ts';
  import { clockParam, hasDeviceTime } from '#lib/documents/clock.ts';
  import { cellText, deriveColumns, valueAt } from '#lib/documents/columns.ts';
  import { readMatches } from '#lib/documents/matches.ts';
  import type { Choice } from '#lib/forms/fields.ts';
  import { withMarks } from '#lib/text/names.ts';
  import { matches } from '#lib/text/units.ts';

  const FORMATS = { csv: 'CSV', ndjson: 'NDJSON', geojson: 'GeoJSON' };
  const OWN_COLUMNS = { Document: '@key', Changed: '@modified', 'Device time': '@device_time' };
  /** Devices publish their certificates as documents. Those would head a query without conditions, and its export. */
  const CERTIFICATES = 'certificates';

  let { params } = $props();
  const isDefault = $derived(
    !Object.values(pickParams('collection', 'prefix', 'filter', 'q', 'bbox')).some(Boolean),
  );
  const conditions = $derived({
    ...pickParams('collection', 'prefix', 'filter', 'q', 'bbox', 'fields'),
    ...(isDefault && { filter: `@collection != "${CERTIFICATES}"` }),
    at: numberParam('at'),
    clock: clockParam(),
  });
  const omitsCertificates = $derived(
    isDefault &&
      read('/orgs/{org_id}/formations/{app_id}/collections', params).data?.collections.some(
        ({ collection }) => collection === CERTIFICATES,
      ),
  );
  const query = $derived({ ...conditions, sort: param('sort') });
  const source = $derived(readMatches(params, query));
  const rows = $derived(source.data);
  const isTimed = $derived(hasDeviceTime(rows));
  // Counting examines every document, so the first page doesn't wait for it.
  const count = $derived(
    source.hasMore && !query.sort ? readMatches(params, { ...conditions, limit: 1, total: true }) : undefined,
  );
  const total = $derived((count ?? source).pages?.[0].total);

  // Sorting changes the first page, but must not change the columns. A reload does, because it may follow an erasure.
  let shown: { conditions?: string; url?: string; first?: object; paths: string[] } = { paths: [] };
  const paths = $derived.by(() => {
    if (query.fields) return [...new Set(query.fields.split(/\s*,\s*/).filter(Boolean))];
    const first = source.pages?.find(({ documents }) => documents.length) ?? source.pages?.at(0);
    if (!first) return shown.paths;
    const key = JSON.stringify(conditions);
    const isReloaded = shown.url === source.url && shown.first !== first;
    const contents = first.documents.map(({ content }) => content);
    const paths =
      shown.conditions !== key || isReloaded
        ? deriveColumns(contents, `${query.filter} ${query.sort.replace(/^-/, '')}`)
        : shown.paths;
    shown = { conditions: key, url: source.url, first, paths };
    return paths;
  });
  const titles = $derived(
    paths.map((path) => (Object.hasOwn(OWN_COLUMNS, path) ? `“${path}”` : withMarks(path))),
  );
  const sorts = $derived({
    ...OWN_COLUMNS,
    ...Object.fromEntries(titles.map((title, index) => [title, paths[index]])),
  });
  const orders = $derived(
    Object.entries(sorts)
      .filter(([, path]) => isTimed || path !== '@device_time')
      .flatMap(([title, path]): Choice[] => [
        [path, `${title} ↑`],
        [`-${path}`, `${title} ↓`],
      ]),
  );

  function repeat() {
    void source.refresh();
    void count?.refresh();
  }
</script>

<QueryForm formation={params} columns={paths} onrepeat={repeat} />
<QueryWarnings formation={params} pages={count?.pages ?? source.pages ?? []} isPast={!!query.at} />
{#if rows?.length}
  <div class="row filters">
    <Filter
      name="sort"
      label="Sort by"
      choices={[...new Map([['', 'default'], ...orders] as [string, string][])]}
    />
    <ClockFilter isRelevant={isTimed && !!query.at} />
    <p class="grow quiet" role="status">
      {matches(total ?? rows.length, typeof total === 'number' || !source.hasMore)}
    </p>
    <div class="row">
      {#each Object.entries(FORMATS) as [format, label] (format)}
        <Export path={urlOf('/orgs/{org_id}/formations/{app_id}/query/export', params, { ...query, format })}>
          Export {label}
        </Export>
      {/each}
    </div>
  </div>
{/if}
{#key paths.join()}
  <Table
    label="Matches"
    {source}
    {sorts}
    scrolls
    key={({ doc_id }) => doc_id}
    filters={['collection', 'prefix', 'filter', 'q', 'bbox', 'at']}
    columns={['Document', ...titles, ...(isTimed ? ['Device time'] : []), 'Changed']}
    numeric={['Device time', 'Changed']}
    empty="No documents yet. Documents appear when a device connects and syncs them."
  >
    {#snippet cells({ doc_id, content, last_modified, device_time })}
      <td>
        <a
          href={urlOf(
            documentPage(params, doc_id),
            {},
            query.at && { tab: 'versions', at: query.at, clock: query.clock },
          )}
        >
          <Name text={doc_id} />
        </a>
      </td>
      {#each paths as path (path)}
        {const text = $derived(cellText(valueAt(content, path)))}
        <td>
          {#if text}<Name {text} />{/if}
        </td>
      {/each}
      {#if isTimed}
        <td class="quiet">
          {#if device_time?.fallback}
            <ClockFault time={device_time} isExpected />
          {:else if device_time}
            <Time at={device_time.unix_ms} only={query.at ? 'clock' : 'age'} />
          {/if}
        </td>
      {/if}
      <td class="quiet"><Time at={last_modified} only={query.at ? 'clock' : 'age'} /></td>
    {/snippet}
  </Table>
{/key}
{#if omitsCertificates}
  <small>
    Devices' certificates are left out. <a href="?collection={CERTIFICATES}">List them</a>
  </small>
{/if}

<style>
  p {
    line-height: var(--target);
  }
</style>
