<!-- @component Sets the `at` parameter to a time since `from`, or removes it at the right end. -->
<script lang="ts">
  import { onMount } from 'svelte';
  import { numberParam, setParams } from '#lib/address.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import State from '#lib/components/State.svelte';
  import { freshnessOf } from '#lib/map/freshness.ts';
  import { clockTime } from '#lib/text/time.ts';

  const STEPS = 500;
  /** Each time is a query with an audit entry of its own, so the slider must rest for this long first. */
  const SETTLE_MS = 400;

  interface Props {
    from: number;
    requestedAt?: number;
    /** Says whose time this is, if there are two. */
    whose?: string;
  }
  let { from, requestedAt, whose = '' }: Props = $props();
  let dragged = $state<{ step: number; at?: number }>();
  let timer: ReturnType<typeof setTimeout>;
  const at = $derived(dragged ? dragged.at : numberParam('at'));
  const span = $derived(Math.max(connection.now - from, 1));
  const step = $derived(
    dragged?.step ?? (at ? Math.min(Math.round(((at - from) / span) * STEPS), STEPS - 1) : STEPS),
  );

  function drag(step: number) {
    dragged = { step, at: step < STEPS ? Math.round(from + (span * step) / STEPS) : undefined };
    clearTimeout(timer);
    timer = setTimeout(async () => {
      await setParams({ at: dragged?.at ?? '' });
      if (dragged?.step === step) dragged = undefined;
    }, SETTLE_MS);
  }

  onMount(() => () => clearTimeout(timer));
</script>

<div class="row">
  <small class="wide-only">{clockTime(from)}</small>
  <input
    type="range"
    aria-label="Time"
    aria-valuetext={at ? clockTime(at) : 'now'}
    max={STEPS}
    value={step}
    oninput={({ currentTarget }) => drag(currentTarget.valueAsNumber)}
  />
  <small class="shown">
    {#if at}as of {clockTime(at)} {whose}{:else}<State {...freshnessOf(requestedAt, connection)} />{/if}
  </small>
  <button disabled={!at} onclick={() => setParams({ at: '' })}>Now</button>
</div>

<style>
  input {
    flex: 100 1 280px;
    padding: 0;
    border: 0;
  }
  small {
    font-variant-numeric: tabular-nums;
  }
  .shown {
    flex: 1 1 132px;
  }
</style>
