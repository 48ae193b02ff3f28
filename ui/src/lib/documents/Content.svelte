<script lang="ts">
  import type { Schemas } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Origin from '#lib/documents/Origin.svelte';

  let { document }: { document: Schemas['DocumentView'] } = $props();
</script>

<Table
  label="Fields"
  rows={document.fields ?? []}
  key={({ path }) => JSON.stringify(path)}
  columns={['Field', 'Value']}
  empty="The document has no fields."
>
  {#snippet cells(field)}
    <td class="name"><Name text={field.path.join('.')} /></td>
    <td>
      <div class="row">
        <p class="grow">
          <code><Name text={JSON.stringify(field.value)} /></code>
          {#if ['counter', 'timestamp', 'bytes'].includes(field.type)}<small>{field.type}</small>{/if}
          {#if field.before !== undefined}
            <small>
              &ensp;before: <Name text={JSON.stringify(field.before)} />
            </small>
          {/if}
        </p>
        <small><Origin origin={field.change} /></small>
      </div>
      {#each field.concurrent as other, index (index)}
        <p>
          <State tone="warn" text="concurrent write:" />
          <code><Name text={JSON.stringify(other.value)} /></code>
          <small><Origin origin={other.change} /></small>
        </p>
      {/each}
    </td>
  {/snippet}
</Table>
{#if document.fields_cut}<p class="quiet">Some fields are omitted. The JSON tab shows all of them.</p>{/if}

<style>
  .name {
    width: 24%;
    font-weight: 500;
  }
  .row {
    row-gap: 0;
  }
</style>
