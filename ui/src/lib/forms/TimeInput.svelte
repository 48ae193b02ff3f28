<!--
@component A date and a 24-hour time as text, with a calendar. A native `datetime-local` input would follow the
browser's locale instead, and show "01:50 PM" beside the page's "13:50".
-->
<script lang="ts">
  import type { HTMLInputAttributes } from 'svelte/elements';
  import Icon from '#lib/components/Icon.svelte';
  import { fromTimeInput, toTimeInput } from '#lib/text/time.ts';

  let { value = $bindable(), ...attributes }: { value?: string } & Omit<HTMLInputAttributes, 'value'> =
    $props();
  let calendar: HTMLInputElement;
  const [day, clock] = $derived.by(() => {
    const at = fromTimeInput(value ?? '');
    return Number.isNaN(at) ? ['', '00:00:00'] : toTimeInput(at).split(' ');
  });
</script>

<div>
  <input {...attributes} type="text" placeholder="YYYY-MM-DD HH:MM" bind:value />
  <button type="button" class="plain" aria-label="Choose a date" onclick={() => calendar.showPicker()}>
    <Icon name="calendar" />
  </button>
  <input
    bind:this={calendar}
    type="date"
    tabindex="-1"
    aria-hidden="true"
    bind:value={() => day, (chosen) => (value = chosen ? `${chosen} ${clock}` : '')}
  />
</div>

<style>
  div {
    position: relative;
  }
  [type='text'] {
    width: 100%;
    padding-right: var(--target);
  }
  button {
    position: absolute;
    inset: 0 0 0 auto;
    justify-content: center;
    width: var(--target);
  }
  /* The browser opens its calendar below this input. */
  [type='date'] {
    position: absolute;
    inset: 0;
    width: 100%;
    opacity: 0;
    pointer-events: none;
  }
</style>
