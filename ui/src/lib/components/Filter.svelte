<!-- @component A field bound to a URL query parameter. Times are stored as Unix milliseconds. -->
<script lang="ts">
  import { onMount } from 'svelte';
  import { param, setParams } from '#lib/address.ts';
  import Field from '#lib/forms/Field.svelte';
  import { type Choice, timeError } from '#lib/forms/fields.ts';
  import { fromTimeInput, toTimeInput } from '#lib/text/time.ts';

  const TYPING_PAUSE_MS = 200;
  interface Props {
    name: string;
    label: string;
    choices?: Choice[];
    time?: boolean;
    placeholder?: string;
    /** Applies on Enter or on leaving the field, because half-typed text is invalid. A time always does. */
    onEnter?: boolean;
    /** Converts what was typed to the parameter's value. */
    convert?: (text: string) => string;
  }
  let {
    name,
    label,
    choices,
    time = false,
    placeholder,
    onEnter = false,
    convert = (text) => text,
  }: Props = $props();
  let typing = $state<string>();
  let error = $state<string>();
  const waits = $derived(onEnter || time);
  let timer: ReturnType<typeof setTimeout>;
  const stored = $derived(time && param(name) ? toTimeInput(Number(param(name))) : param(name));

  async function apply(text = typing) {
    if (text === undefined) return;
    error = time ? timeError(text) : undefined;
    if (error) return;
    await setParams({ [name]: time ? fromTimeInput(text) || '' : convert(text), open: '' });
    if (typing === text) typing = undefined;
  }

  function change(text = '') {
    typing = text;
    clearTimeout(timer);
    if (!waits) timer = setTimeout(() => apply(text), choices ? 0 : TYPING_PAUSE_MS);
  }

  onMount(() => () => clearTimeout(timer));
</script>

<div data-filter class={{ time, long: onEnter }} onchange={() => waits && apply()}>
  <Field
    field={{ name, label, choices, placeholder, kind: time ? 'time' : undefined }}
    {error}
    bind:value={() => typing ?? stored, change}
  />
</div>

<style>
  div {
    flex: 1 1 120px;
    min-width: 0;
    color: var(--quiet);
    font-size: 0.8125rem;
    @media (width >= 760px) {
      max-width: 220px;
    }
  }
  .time {
    flex-basis: 200px;
  }
  .long {
    flex: 2 1 var(--long-filter-width, 240px);
    max-width: none;
  }
</style>
