<!-- @component A value over time, with its current value as the headline. Times without data stay empty. -->
<script lang="ts">
  import Table from '#lib/components/Table.svelte';
  import { type Sample, axisTop, runsOf, spansDays, spansSeconds, timeTicks } from '#lib/components/axes.ts';
  import { clockTime, dayName, offsetMinutes, toTimeInput } from '#lib/text/time.ts';
  import { amount } from '#lib/text/units.ts';

  interface Props {
    label: string;
    current?: number;
    currentLabel?: string;
    samples: Sample[];
    stepMs: number;
    from: number;
    until: number;
    /** What a flagged interval means. */
    flag?: string;
  }
  let { label, current, currentLabel = 'now', samples, stepMs, from, until, flag }: Props = $props();
  let asTable = $state(false);
  let pointedAt = $state<number>();

  const top = $derived(axisTop(Math.max(0, ...samples.map(({ value }) => value))));
  const pointed = $derived(samples.find(({ at }) => pointedAt && at <= pointedAt && pointedAt < at + stepMs));
  const shown = $derived(pointedAt ? pointed?.value : current);
  const x = (at: number) => Math.min(100, Math.max(0, ((at - from) / (until - from)) * 100));
  const y = (value: number) => 100 - (value / top) * 100;
  const compact = new Intl.NumberFormat('en', { notation: 'compact' });

  /** Draws each sample across its whole interval, because it describes all of it. */
  const steps = (run: Sample[]) =>
    run.map(({ at, value }) => `${x(at)},${y(value)} ${x(at + stepMs)},${y(value)}`).join(' ');

  function point({ clientX, currentTarget }: PointerEvent & { currentTarget: Element }) {
    const { left, width } = currentTarget.getBoundingClientRect();
    pointedAt = from + ((clientX - left) / width) * (until - from);
  }
</script>

<figure class="panel" aria-label={label}>
  <div class="row">
    <p class="grow">
      {label}
      <strong>{shown === undefined ? '–' : amount(shown)}</strong>
      <span class="quiet">{pointedAt ? `at ${clockTime(pointed?.at ?? pointedAt)}` : currentLabel}</span>
    </p>
    <button class="plain" onclick={() => (asTable = !asTable)}>
      {asTable ? 'Show chart' : 'Show table'}
    </button>
  </div>
  {#if asTable}
    <Table
      {label}
      rows={samples.toReversed()}
      key={({ at }) => at}
      columns={['Time', label]}
      numeric={[label]}
      empty="No data yet."
    >
      {#snippet cells({ at, value, flagged })}
        <td>{clockTime(at)}{flagged ? `, ${flag}` : ''}</td>
        <td>{amount(value)}</td>
      {/snippet}
    </Table>
  {:else}
    <div class="plot">
      {#each [0, top / 2, top] as value (value)}
        <small class="value" style:top="{y(value)}%">{compact.format(value)}</small>
      {/each}
      <svg
        viewBox="0 0 100 100"
        preserveAspectRatio="none"
        role="img"
        aria-label="{label} over time"
        onpointermove={point}
        onpointerleave={() => (pointedAt = undefined)}
      >
        {#each runsOf( samples.filter(({ flagged }) => flagged), stepMs ) as run (run[0].at)}
          <rect x={x(run[0].at)} width={x(run[run.length - 1].at + stepMs) - x(run[0].at)} height="100" />
        {/each}
        <path class="grid" d="M0 0h100M0 50h100M0 100h100" />
        {#each runsOf(samples, stepMs) as run (run[0].at)}
          {const line = $derived(steps(run))}
          <polygon points="{x(run[0].at)},100 {line} {x(run[run.length - 1].at + stepMs)},100" />
          <polyline points={line} />
        {/each}
        {#if pointedAt}<path d="M{x(pointedAt)} 0v100" />{/if}
      </svg>
      {#each timeTicks(from, until, offsetMinutes(until) * 60_000) as at (at)}
        <small class="time" style:left="{x(at)}%">
          {spansDays(from, until)
            ? dayName(at)
            : toTimeInput(at).slice(11, spansSeconds(from, until) ? 19 : 16)}
        </small>
      {/each}
      {#if !samples.length}
        <small class="note">No data yet</small>
      {:else if samples.some(({ flagged }) => flagged)}
        <small class="note">Shaded: {flag}</small>
      {/if}
    </div>
  {/if}
</figure>

<style>
  strong {
    margin-left: 4px;
    font-size: 1.25rem;
    font-variant-numeric: tabular-nums;
  }
  .plot {
    position: relative;
    margin: 18px 10px 20px 34px;
  }
  small {
    position: absolute;
    font-size: 0.6875rem;
    font-variant-numeric: tabular-nums;
    line-height: 1;
    white-space: nowrap;
    pointer-events: none;
  }
  .value {
    right: calc(100% + 6px);
    translate: 0 -50%;
  }
  .time {
    top: calc(100% + 7px);
    translate: -50%;
  }
  .note {
    right: 0;
    bottom: calc(100% + 4px);
  }
  svg {
    display: block;
    width: 100%;
    height: 64px;
    overflow: visible;
  }
  polygon {
    fill: var(--accent);
    opacity: 0.1;
  }
  rect {
    fill: var(--warn);
    opacity: 0.2;
  }
  polyline,
  path {
    fill: none;
    stroke: var(--accent);
    stroke-width: 1.5;
    stroke-linecap: round;
    stroke-linejoin: round;
    vector-effect: non-scaling-stroke;
  }
  .grid {
    stroke: var(--line);
    stroke-width: 1;
  }
</style>
