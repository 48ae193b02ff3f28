<script lang="ts">
  import { afterNavigate } from '$app/navigation';
  import { page } from '$app/state';
  import { param, pickParams } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import Filter from '#lib/components/Filter.svelte';
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { documentPage } from '#lib/documents/address.ts';
  import { amount, byteSize, counted, matches } from '#lib/text/units.ts';

  /** Sorting `unit-2` before `unit-10` reads all keys, so longer lists are in the order of their bytes. */
  const SORTED_MAX = 10_000;

  let { params, children } = $props();
  const filter = $derived({
    ...pickParams('collection', 'prefix'),
    diverged: param('diverged') ? true : undefined,
  });
  const collections = $derived(
    read('/orgs/{org_id}/formations/{app_id}/collections', params)
      .data?.collections.map(({ collection }) => collection)
      .filter(Boolean) ?? [],
  );
  const counts = $derived(read('/orgs/{org_id}/formations/{app_id}/collections', params, filter));
  const matching = $derived(counts.data);
  const order = $derived.by(() => {
    if (param('order')) return { order: 'newest' as const };
    return matching && matching.documents <= SORTED_MAX ? { sort: 'doc_id' } : { order: 'key' as const };
  });
  const source = $derived(
    !matching && !counts.problem
      ? undefined
      : read('/orgs/{org_id}/formations/{app_id}/documents', params, {
          ...filter,
          ...pickParams('q'),
          ...order,
          key_count: false,
        }),
  );
  const chosen = $derived(page.params.document_id);

  // The list's links keep the focus, which also keeps the page from scrolling to the chosen document.
  afterNavigate(({ type, from, to }) => {
    if (type === 'link' && from?.params?.document_id !== to?.params?.document_id) scrollTo(0, 0);
  });
</script>

<div class={['row filters', { aside: chosen }]}>
  <Filter name="q" label="Search" /><Filter
    name="collection"
    label="Collection"
    choices={[['', 'all'], ...collections]}
  /><Filter
    name="order"
    label="Sort"
    choices={[
      ['', 'by key'],
      ['newest', 'newest first'],
    ]}
  />
  {#if matching?.diverged || param('diverged')}
    <Filter
      name="diverged"
      label="Show"
      choices={[
        ['', 'all'],
        ['true', 'diverged only'],
      ]}
    />
  {/if}
  <span class="grow wide-only"></span>
  {#if param('q') && source?.total !== undefined}
    <p class="quiet">{matches(source.total, true)}</p>
  {:else if matching}
    <p class="quiet">
      {counted(matching.documents, 'document')}, {byteSize(matching.bytes)}{matching.diverged
        ? `, ${amount(matching.diverged)} diverged`
        : ''}
    </p>
  {/if}
</div>
<div class={{ split: chosen || source?.data?.length !== 0 }}>
  <div class={['stack list', { aside: chosen }]} data-sveltekit-reset="false">
    <Table
      label="Documents"
      sliding={!!param('order')}
      {source}
      key={({ doc_id }) => doc_id}
      filters={['collection', 'prefix', 'q', 'diverged']}
      columns={['Document', 'Changed']}
      numeric={['Changed']}
      empty="No documents yet. Documents appear when a device connects and syncs them."
    >
      {#snippet cells({ doc_id, deleted, diverged, last_modified })}
        <td>
          <a
            href={urlOf(
              documentPage(params, doc_id),
              {},
              pickParams('collection', 'prefix', 'q', 'diverged', 'order'),
            )}
            aria-current={doc_id === chosen || undefined}
          >
            <Name text={doc_id} />
          </a>
          {#if diverged}<small><State tone="warn" text="Diverged" /></small>{/if}
        </td>
        <td class="quiet">
          {#if deleted}deleted{:else}<Time at={last_modified} only="age" />{/if}
        </td>
      {/snippet}
    </Table>
  </div>
  {#if chosen || source?.data?.length}
    <div class={['stack', { aside: !chosen }]}>
      {#key chosen}{@render children()}{/key}
    </div>
  {/if}
</div>

<style>
  @media (width > 1000px) {
    .split {
      display: grid;
      grid-template-columns: min(320px, 33%) minmax(0, 1fr);
      align-items: start;
      gap: 24px;
    }
    .split .list {
      position: relative;
      max-height: max(400px, 100dvh - 320px);
      margin-top: -14px;
      padding-top: 14px;
      overflow-y: auto;
    }
  }
  @media (width <= 1000px) {
    div.aside {
      display: none;
    }
  }
</style>
