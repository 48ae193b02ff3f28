<!-- @component A live table with all its states. Row order is frozen on hover, focus or text selection. -->
<script lang="ts" generics="Row">
  import type { Snippet } from 'svelte';
  import { param, setParams } from '#lib/address.ts';
  import type { Resource } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import type { Listing } from '#lib/api/listing.ts';
  import Code from '#lib/components/Code.svelte';
  import Empty from '#lib/components/Empty.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Icon from '#lib/components/Icon.svelte';
  import ListControls from '#lib/components/ListControls.svelte';
  import RowGroup from '#lib/components/RowGroup.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';
  import { holdOrder } from '#lib/components/order.ts';

  const GROUP_ROWS = 50;
  const ROW_PX = 33;

  interface Props {
    label: string;
    source?: Pick<
      Resource<Row[]>,
      'url' | 'data' | 'problem' | 'total' | 'hasMore' | 'full' | 'more' | 'refresh'
    >;
    rows?: Row[];
    key: (row: Row) => string | number;
    /** An empty title marks the column of row actions. */
    columns: string[];
    numeric?: string[];
    /** The query parameters that filter this list. */
    filters?: string[];
    listing?: Listing;
    /** The sortable columns of a table without a `listing`. */
    sorts?: Listing['sorts'];
    /** The user chooses the columns, so they may not fit. */
    scrolls?: boolean;
    /** The page's own filters, shown among those of `listing`. */
    controls?: Snippet;
    /** The list is a sliding window on a stream. Rows are kept while it is frozen or a row is expanded. */
    sliding?: boolean;
    empty: string;
    /** The CLI command that creates the first row. */
    command?: string;
    cells: Snippet<[Row]>;
    details?: Snippet<[Row]>;
  }
  let {
    label,
    source,
    rows,
    key,
    columns,
    numeric = [],
    filters: ownFilters = [],
    listing,
    sorts,
    scrolls = false,
    controls,
    sliding = false,
    empty,
    command,
    cells,
    details,
  }: Props = $props();

  const filters = $derived(listing ? [...ownFilters, 'q', 'filter'] : ownFilters);
  const filtered = $derived(filters.some((name) => param(name)));
  let hovered = $state(false);
  let focused = $state(false);
  let selected = $state(false);
  let table = $state<HTMLTableElement>();
  let releases = $state(0);
  let previous: { rows?: Row[]; entries: { id: string; row: Row }[]; epoch?: string } = { entries: [] };

  let knownErasures = connection.erasures;
  const view = $derived.by(() => {
    if (knownErasures !== connection.erasures) previous = { entries: [] };
    knownErasures = connection.erasures;
    // Keep showing the previous rows while a new filter loads.
    const fresh = rows ?? source?.data ?? (source?.problem ? undefined : previous.rows);
    const byKey = new Map(fresh?.map((row) => [String(key(row)), row]));
    const epoch = [source?.data && source.url, connection.writes, releases, ...filters.map(param)].join();
    const shown = previous.entries.map(({ id }) => id);
    const held =
      (hovered || focused || selected || (sliding && shown.includes(param('open')))) &&
      epoch === previous.epoch &&
      shown.length > 0;
    const keys = !held ? [...byKey.keys()] : sliding ? shown : holdOrder(shown, [...byKey.keys()]);
    const entries = keys.map((id, index) => ({ id, row: byKey.get(id) ?? previous.entries[index].row }));
    previous = { rows: fresh, entries, epoch };
    return (
      fresh && {
        withheld: byKey.size - keys.filter((id) => byKey.has(id)).length,
        groups: Array.from({ length: Math.ceil(keys.length / GROUP_ROWS) }, (_, index) =>
          entries.slice(index * GROUP_ROWS, (index + 1) * GROUP_ROWS),
        ),
      }
    );
  });

  /** Labels each cell with its column title, which narrow screens show instead of the header row. */
  function describeCells(row: HTMLTableRowElement) {
    [...row.cells].slice(details ? 1 : 0).forEach((cell, index) => {
      cell.dataset.label = columns[index];
      cell.classList.toggle('first', index === 0);
      cell.classList.toggle('numeric', !columns[index] || numeric.includes(columns[index]));
    });
  }

  function orderOf(field: string) {
    return param('sort') === field ? 'ascending' : param('sort') === `-${field}` ? 'descending' : undefined;
  }

  function noteSelection() {
    const selection = getSelection();
    selected = !!selection && !selection.isCollapsed && !!table?.contains(selection.anchorNode);
  }

  function activate({ target, currentTarget }: MouseEvent & { currentTarget: HTMLElement }) {
    if (
      !(target as Element).isConnected ||
      (target as Element).closest('a, button, input, label') ||
      getSelection()?.toString()
    )
      return;
    currentTarget.querySelector<HTMLElement>('.toggle button, .first a')?.click();
  }
</script>

<svelte:document onselectionchange={noteSelection} />

{#if listing}
  <ListControls {listing} total={source?.total} {filtered} hasRows={!!view?.groups.length}>
    {@render controls?.()}
  </ListControls>
{/if}
{#if !view}
  {#if source?.problem}
    <Failure problem={source.problem} retry={() => source.refresh()} />
  {:else}
    <Skeleton />
  {/if}
{:else if view.groups.length}
  <div class={['frame', { scrolls }]}>
    {#if view.withheld}
      <button class="primary withheld" onclick={() => releases++}>
        {view.withheld} new
      </button>
    {/if}
    <table
      bind:this={table}
      aria-label={label}
      class={{ expandable: details, stacks: columns.length > 2 }}
      onpointerenter={({ pointerType }) => (hovered = pointerType === 'mouse')}
      onpointerleave={() => (hovered = false)}
      onfocusin={() => (focused = true)}
      onfocusout={({ currentTarget }) =>
        setTimeout(() => (focused = currentTarget.contains(document.activeElement)))}
    >
      <thead>
        <tr>
          {#if details}<th><span class="unseen">Details</span></th>{/if}
          {#each columns as title, index (index)}
            {const field = $derived((sorts ?? listing?.sorts)?.[title])}
            {const order = $derived(field ? orderOf(field) : undefined)}
            <th class={{ numeric: numeric.includes(title) }} aria-sort={order}>
              {#if field}
                <button
                  class="plain"
                  title="Sort by this column"
                  onclick={() => setParams({ sort: order === 'ascending' ? `-${field}` : field })}
                >
                  {title}
                  <span aria-hidden="true">{order === 'ascending' ? '↑' : order ? '↓' : '↕'}</span>
                </button>
              {:else}
                <span class={{ unseen: !title }}>{title || 'Actions'}</span>
              {/if}
            </th>
          {/each}
        </tr>
      </thead>
      {#each view.groups as group, index (index)}
        <RowGroup
          pinned={index === 0 || group.some(({ id }) => id === param('open'))}
          estimatePx={group.length * ROW_PX}
        >
          {#each group as { id, row } (id)}
            {const open = $derived(param('open') === id)}
            <tr data-row class={{ open }} {@attach describeCells} onclick={activate}>
              {#if details}
                <td class="toggle">
                  <button
                    class="plain"
                    aria-label="Details"
                    aria-expanded={open}
                    onclick={() => setParams({ open: open ? '' : id })}
                  >
                    <Icon name={open ? 'down' : 'right'} />
                  </button>
                </td>
              {/if}
              {@render cells(row)}
            </tr>
            {#if details && open}
              <tr>
                <td class="details" colspan={columns.length + 1}>
                  <div class="stack">{@render details(row)}</div>
                </td>
              </tr>
            {/if}
          {/each}
        </RowGroup>
      {/each}
    </table>
  </div>
{:else if filtered}
  <Empty text={source?.hasMore ? 'No matches so far.' : 'No matches.'}>
    <button onclick={() => setParams(Object.fromEntries(filters.map((name) => [name, ''])))}>
      Clear filter
    </button>
  </Empty>
{:else}
  <Empty text={empty}>
    {#if command}<Code label="From the command line" text={command} />{/if}
  </Empty>
{/if}
{#if source?.hasMore}
  <p>
    {#if source.full}
      There are more results. Narrow the filter to see them.
    {:else}
      <button onclick={() => source.more()}>Show more</button>
    {/if}
  </p>
{/if}

<style>
  .frame {
    position: relative;
    container-type: inline-size;
    border: var(--border);
    border-radius: var(--radius);
  }
  .scrolls {
    overflow-x: auto;
    .withheld {
      top: 4px;
    }
  }
  .withheld {
    position: absolute;
    top: -14px;
    left: calc(50% - 36px);
    z-index: 1;
    min-height: 24px;
    padding-block: 0;
    border-radius: 12px;
  }
  table {
    width: 100%;
    border-collapse: collapse;
    font-size: 0.8125rem;
  }
  th {
    padding: 8px 12px;
    color: var(--quiet);
    font-size: 0.75rem;
    font-weight: 500;
    text-align: left;
    white-space: nowrap;
  }
  th button {
    gap: 4px;
    margin: -4px;
    color: inherit;
    font: inherit;
  }
  th[aria-sort] {
    color: var(--text);
  }
  [data-row] {
    border-top: var(--border);
    &:hover,
    &.open,
    &:has(:global([aria-current])) {
      background: var(--raised);
    }
    &:has(:global([aria-current])) {
      outline: 3px solid transparent;
      outline-offset: -3px;
    }
    &:has(:global(.toggle, .first a)) {
      cursor: pointer;
    }
    > :global(td) {
      height: var(--target);
      padding: 4px 12px;
    }
    :global(bdi[title]) {
      display: -webkit-inline-box;
      overflow: hidden;
      vertical-align: top;
      -webkit-box-orient: vertical;
      -webkit-line-clamp: 2;
      line-clamp: 2;
      max-width: 48ch;
    }
    :global(.first a) {
      font-weight: 500;
      text-decoration: none;
    }
    > .toggle {
      width: 24px;
      padding: 0 0 0 8px;
      line-height: 0;
    }
  }
  table :global(.numeric) {
    width: 12%;
    font-variant-numeric: tabular-nums;
    text-align: right;
    white-space: nowrap;
  }
  .details {
    padding: 16px;
  }

  @container (width < 720px) {
    .stacks {
      display: block;
      thead {
        display: none;
      }
      :global(:is(tbody, tr, td)) {
        display: block;
      }
      :global(tbody:first-of-type > :first-child) {
        border-top: 0;
      }
      [data-row] {
        position: relative;
        display: flex;
        flex-wrap: wrap;
        align-items: baseline;
        gap: 2px 12px;
        padding: 10px 12px;
      }
      &.expandable [data-row] {
        padding-left: 36px;
      }
      [data-row] > :global(td) {
        height: auto;
        max-width: 100%;
        min-width: 0;
        padding: 0;
        text-align: left;
      }
      [data-row] > .toggle {
        position: absolute;
        top: calc(24px - var(--target) / 2);
        left: 6px;
      }
      :global(.first) {
        width: 100%;
        font-size: 0.875rem;
      }
      :global(td.numeric) {
        width: auto;
      }
      :global(td:empty) {
        display: none;
      }
      :global([data-label]:not(.first)::before) {
        content: attr(data-label) ' ';
        color: var(--off);
        font-size: 0.75rem;
      }
    }
  }
</style>
