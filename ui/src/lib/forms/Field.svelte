<script lang="ts">
  import TimeInput from '#lib/forms/TimeInput.svelte';
  import { type FieldSpec, durationInWords } from '#lib/forms/fields.ts';

  let { field, value = $bindable(), error }: { field: FieldSpec; value?: string; error?: string } = $props();
  const id = $props.id();
  const choices = $derived(
    field.choices?.map((choice) => (typeof choice === 'string' ? [choice, choice] : choice)),
  );
  const words = $derived(durationInWords(field, value));
  const note = $derived(error ?? [words && `That is ${words}.`, field.hint].filter(Boolean).join(' '));
  const shared = $derived({
    id,
    'aria-required': field.required,
    'aria-invalid': !!error,
    'aria-describedby': note ? `${id}-note` : undefined,
  });
  const typing = $derived({
    ...shared,
    placeholder: field.placeholder,
    spellcheck: false,
    autocapitalize: 'off',
    autocomplete: field.secret ? 'new-password' : 'off',
  } as const);
</script>

<div class={{ half: field.half }}>
  {#if field.kind === 'check'}
    <label class="check">
      <input
        {...shared}
        type="checkbox"
        bind:checked={() => !!value, (checked) => (value = checked ? 'true' : '')}
      />
      {field.label}
    </label>
  {:else}
    <label for={id}>{field.label}</label>
    {#if choices}
      <select {...shared} bind:value>
        {#each choices as [choice, label] (choice)}<option value={choice}>{label}</option>{/each}
      </select>
    {:else if field.kind === 'lines'}
      <textarea {...typing} rows="4" bind:value></textarea>
    {:else if field.kind === 'time'}
      <TimeInput {...typing} bind:value />
    {:else}
      <input {...typing} type={field.secret ? 'password' : 'text'} bind:value />
    {/if}
  {/if}
  {#if note}<small id="{id}-note" class={{ error }}>{note}</small>{/if}
</div>

<style>
  div {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    flex: 1 1 100%;
    align-content: start;
    gap: 4px;
    min-width: 0;
  }
  .half {
    flex-basis: 200px;
  }
  label {
    font-size: 0.8125rem;
    font-weight: 500;
  }
  .check {
    display: flex;
    align-items: center;
    gap: 8px;
    min-height: calc(var(--target) - 8px);
    font-weight: 400;
  }
  textarea {
    font:
      0.75rem/1.5 ui-monospace,
      Menlo,
      Consolas,
      monospace;
    resize: vertical;
  }
  .error {
    color: var(--bad);
  }
</style>
