<script lang="ts">
  import { Problem } from '#lib/api/problem.ts';
  import Field from '#lib/forms/Field.svelte';
  import type { FieldSpec, Values } from '#lib/forms/fields.ts';

  let {
    fields,
    values = $bindable(),
    problem,
  }: { fields: FieldSpec[]; values: Values; problem?: Problem } = $props();
  const errorOf = ({ name }: FieldSpec) =>
    problem?.fields.find(({ pointer }) => pointer.replace(/\/\d+$/, '').endsWith(`/${name}`))?.detail;
  const advanced = $derived(fields.filter((field) => field.advanced));
  let open = $state(false);
  $effect(() => {
    if (advanced.some(errorOf)) open = true;
  });
</script>

{#snippet group(members: FieldSpec[])}
  <div>
    {#each members as field (field.name)}
      <Field {field} bind:value={values[field.name]} error={errorOf(field)} />
    {/each}
  </div>
{/snippet}

{#if fields.length}{@render group(fields.filter((field) => !field.advanced))}{/if}
{#if advanced.length}
  <details bind:open>
    <summary>More settings</summary>
    {@render group(advanced)}
  </details>
{/if}

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: 12px;
  }
  details div {
    margin-top: 8px;
  }
</style>
