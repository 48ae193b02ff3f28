<!-- @component Two versions of a document side by side, one row per field. -->
<script lang="ts">
  import { param } from '#lib/address.ts';
  import Name from '#lib/components/Name.svelte';
  import { pairFields } from '#lib/documents/pairs.ts';
  import { amount, counted } from '#lib/text/units.ts';

  const ROWS_MAX = 2000;

  type Version = { title: string; content: unknown };
  let { left, right }: { left: Version; right: Version } = $props();
  const all = $derived(pairFields(left.content, right.content));
  const differing = $derived(all.filter((field) => field.left !== field.right));
  const rows = $derived(param('fields') ? all : differing);
</script>

{#snippet value(text: string | undefined, differs: boolean)}
  <td class={{ differs }}>
    {#if text === undefined}<span class="quiet">absent</span>{:else}<code><Name {text} /></code>{/if}
  </td>
{/snippet}

<!-- The shared table stacks its columns in a narrow space, and these have to stay side by side. -->
{#if rows.length}
  <table aria-label="{left.title} compared with {right.title}">
    <thead>
      <tr>
        <th>Field</th>
        <th>{left.title}</th>
        <th>{right.title}</th>
      </tr>
    </thead>
    <tbody>
      {#each rows.slice(0, ROWS_MAX) as field (JSON.stringify(field.path))}
        <tr data-row>
          <td>
            <Name text={field.path.join('.') || 'whole document'} />
            {#if field.left === field.right}<small>same</small>{/if}
          </td>
          {@render value(field.left, field.left !== field.right)}
          {@render value(field.right, field.left !== field.right)}
        </tr>
      {/each}
    </tbody>
  </table>
{/if}
<p class="quiet">
  {#if differing.length}
    {counted(differing.length, 'difference')} in {counted(all.length, 'field')}.
  {:else}
    The two versions have the same content.
  {/if}
  {#if rows.length > ROWS_MAX}Only the first {amount(ROWS_MAX)} rows are shown.{/if}
</p>

<style>
  table {
    width: 100%;
    border-collapse: collapse;
    table-layout: fixed;
  }
  th,
  td {
    padding: 6px 10px;
    border: var(--border);
    overflow-wrap: anywhere;
    text-align: left;
    vertical-align: baseline;
  }
  th {
    color: var(--quiet);
    font-size: 0.75rem;
    font-weight: 500;
  }
  .differs {
    background: var(--warn-ground);
  }
</style>
