<!-- @component Throughput, lag and errors of everything, of an organization, or of one of its sinks. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import { type Measure, changeRate, deliveryRate } from '#lib/api/series.ts';
  import Chart from '#lib/components/Chart.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import { axisStart } from '#lib/components/axes.ts';
  import { ifCurrent } from '#lib/components/tone.ts';
  import { preferences } from '#lib/preferences.svelte.ts';
  import { DAY_MS, sumOf } from '#lib/text/units.ts';

  const FINEST_STEP_MS = 5000;
  const RANGES: Record<string, number> = { '15 min': 900_000, '1 h': 3_600_000, '24 h': DAY_MS };

  let { org, sink }: { org?: string; sink?: string } = $props();
  const rangeMs = $derived(RANGES[preferences.chartRange.value] ?? DAY_MS);
  const history = (range_ms: number) => read('/flow/history', {}, { org_id: org, sink_id: sink, range_ms });
  // The axis advances in steps, so that the lines aren't redrawn every second.
  const until = $derived(Math.ceil(connection.now / FINEST_STEP_MS) * FINEST_STEP_MS);
  // Only the shortest range has fine steps. It replaces a longer one that has no earlier data.
  const source = $derived.by(() => {
    const chosen = history(rangeMs);
    const isShort = (chosen.data?.intervals.at(0)?.at ?? 0) >= until - RANGES['15 min'];
    return isShort && history(RANGES['15 min']).data?.intervals.length ? history(RANGES['15 min']) : chosen;
  });
  const intervals = $derived(source.data?.intervals ?? []);
  const stepMs = $derived(source.data?.step_ms ?? FINEST_STEP_MS);
  const axis = $derived({ stepMs, until, from: axisStart(intervals.at(0)?.at, until, rangeMs) });
  const sinks = $derived(
    flow.sinks.filter(({ org_id, sink_id }) => org_id === (org ?? org_id) && sink_id === (sink ?? sink_id)),
  );

  const rate = (measure: Measure) => ifCurrent(flow.series(measure, org).at(-1)?.value);
  const perSecond = (field: 'changes' | 'delivered') =>
    intervals.map((one) => ({ at: one.at, value: (one[field] * 1000) / one.observed_ms }));
</script>

{#if org ? flow.latest[org] : Object.keys(flow.latest).length}
  <section aria-label="Event flow">
    <div class="row">
      <h2 class="grow">Event flow</h2>
      <select aria-label="Time range" bind:value={preferences.chartRange.value}>
        {#each Object.keys(RANGES) as name (name)}<option value={name}>Last {name}</option>{/each}
      </select>
    </div>
    {#if source.problem && !source.data}
      <Failure problem={source.problem} retry={() => source.refresh()} />
    {:else}
      <div class={['charts', { three: sink }]} aria-busy={!source.data}>
        {#if !sink}
          <Chart label="Changes/s" current={rate(changeRate)} samples={perSecond('changes')} {...axis} />
        {/if}
        <Chart
          label="Delivered/s"
          current={rate(deliveryRate(sink))}
          samples={perSecond('delivered')}
          {...axis}
        />
        <Chart
          label="Lag (events)"
          current={ifCurrent(Math.max(0, ...sinks.map(({ behind }) => behind)))}
          samples={intervals.map(({ at, lag }) => ({ at, value: lag }))}
          {...axis}
        />
        <Chart
          label="Dead letters"
          current={ifCurrent(sumOf(sinks, ({ dead_letters }) => dead_letters))}
          samples={intervals.map((one) => ({
            at: one.at,
            value: one.dead_letters,
            flagged: one.failing_sinks > 0,
          }))}
          flag="delivery errors"
          {...axis}
        />
      </div>
    {/if}
  </section>
{/if}

<style>
  select {
    width: auto;
  }
  .charts {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, max(300px, 40%)), 1fr));
    align-items: start;
    gap: 12px;
  }
  .three {
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 300px), 1fr));
  }
</style>
