<script lang="ts">
  import { param, setParams } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import Empty from '#lib/components/Empty.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Part from '#lib/components/Part.svelte';
  import OperationDetails from '#lib/reference/OperationDetails.svelte';
  import Prose from '#lib/reference/Prose.svelte';
  import { type OpenApi, operationsOf, search } from '#lib/reference/openapi.ts';
  import { requestUrl } from '#lib/root.ts';

  const source = read('/openapi.json', {});
  const api = $derived(source.data as unknown as OpenApi | undefined);
  const operations = $derived(api ? operationsOf(api) : []);
  const groups = $derived(api ? search(api, operations, param('q')) : []);
  const shown = $derived(groups.flatMap((group) => group.operations).length);
  const linked = param('open');

  /** Scrolls to the operation that the page was opened with. */
  function reveal(element: HTMLElement) {
    if (element.id === linked) element.scrollIntoView();
  }
</script>

<Heading title="API reference" about={api?.info.description}>
  <a class="button" href={requestUrl('/openapi.json')} download>Download the OpenAPI document</a>
</Heading>
<Loaded {source}>
  <div class="row filters">
    <Filter name="q" label="Path, summary or field" />
    <p class="quiet" role="status">{shown} of {operations.length} operations</p>
  </div>
  {#each groups as group (group.name)}
    <Part title={group.name} about={group.description}>
      <ul>
        {#each group.operations as operation (operation.operationId)}
          {const id = $derived(operation.operationId)}
          {const open = $derived(param('open') === id)}
          <li {id} {@attach reveal}>
            <button aria-expanded={open} onclick={() => setParams({ open: open ? '' : id })}>
              <code><strong>{operation.method}</strong></code>
              <code class="path">{operation.path}</code>
              <span class="quiet"><Prose text={operation.summary} /></span>
            </button>
            {#if open && api}<OperationDetails {api} {operation} />{/if}
          </li>
        {/each}
      </ul>
    </Part>
  {:else}
    <Empty text="No operation matches the search." />
  {/each}
</Loaded>

<style>
  ul {
    padding: 0;
    list-style: none;
  }
  li {
    border-top: var(--border);
  }
  li > button {
    display: grid;
    grid-template-columns: 48px minmax(0, 1fr);
    align-items: baseline;
    gap: 0 8px;
    width: 100%;
    padding: 6px 8px;
    border-color: transparent;
    font-weight: 400;
    text-align: left;
    @media (width >= 1100px) {
      grid-template-columns: 48px minmax(0, 1fr) minmax(0, 1fr);
    }
    &[aria-expanded='true'] {
      background: var(--raised);
    }
  }
  .path {
    color: var(--accent);
  }
  span {
    grid-column: -2;
    overflow-wrap: anywhere;
  }
</style>
