<!-- @component A field bound to a URL query parameter. Times are stored as Unix milliseconds. -->
<script lang="ts">
  import { onMount } from 'svelte';
  import { param, setParams } from '$lib/address';
  import Field from '$lib/forms/Field.svelte';
  import type { Choice } from '$lib/forms/fields';
  import { fromTimeInput, toTimeInput } from '$lib/text/time';

  const TYPING_PAUSE_MS = 200;
  let {
    name,
    label,
    choices,
    time = false,
  }: { name: string; label: string; choices?: Choice[]; time?: boolean } = $props();
  let typing = $state<string>();
  let timer: ReturnType<typeof setTimeout>;
  const stored = $derived(time && param(name) ? toTimeInput(Number(param(name))) : param(name));

  function change(text = '') {
    typing = text;
    clearTimeout(timer);
    timer = setTimeout(
      async () => {
        await setParams({ [name]: time && text ? fromTimeInput(text) : text, open: '' });
        if (typing === text) typing = undefined;
      },
      choices ? 0 : TYPING_PAUSE_MS,
    );
  }

  onMount(() => () => clearTimeout(timer));
</script>

<div data-filter class={{ time }}>
  <Field
    field={{ name, label, choices, kind: time ? 'time' : undefined }}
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
</style>
