<!-- @component Fields or parameters. Nested fields are rendered on demand, because types can contain themselves. -->
<script lang="ts">
  import Members from '#lib/reference/Members.svelte';
  import Prose from '#lib/reference/Prose.svelte';
  import { type Member, type OpenApi, membersOf, typeName } from '#lib/reference/openapi.ts';

  let { api, members }: { api: OpenApi; members: Member[] } = $props();
  const expanded = $state<Record<number, boolean>>({});
</script>

<ul>
  {#each members as { name, schema, note, description }, index (index)}
    {const nested = $derived(membersOf(api, schema))}
    <li>
      <div class="row">
        {#if name}<code><strong>{name}</strong></code>{/if}
        <code class="quiet">{typeName(api, schema)}</code>
        {#if note}<small>{note}</small>{/if}
      </div>
      {#if description}<p><Prose text={description} /></p>{/if}
      {#if nested.length}
        <details bind:open={expanded[index]}>
          <summary>Contents of {name || 'this alternative'}</summary>
          {#if expanded[index]}<Members {api} members={nested} />{/if}
        </details>
      {/if}
    </li>
  {/each}
</ul>

<style>
  ul {
    display: grid;
    gap: 8px;
    padding: 0 0 0 12px;
    border-left: var(--border);
    list-style: none;
  }
  .row {
    align-items: baseline;
    row-gap: 0;
  }
  p {
    max-width: 100ch;
    overflow-wrap: anywhere;
  }
</style>
