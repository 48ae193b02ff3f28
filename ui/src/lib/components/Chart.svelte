<script lang="ts">
  import { STEP_MS, type Sample } from '$lib/api/series';
  import Table from '$lib/components/Table.svelte';
  import { clockTime } from '$lib/text/time';
  import { amount, duration } from '$lib/text/units';

  let { label, samples, unit = '/s' }: { label: string; samples: Sample[]; unit?: string } = $props();
  let asTable = $state(false);
  let pointed = $state.raw<Sample>();

  const first = $derived(samples[0]?.at ?? 0);
  const span = $derived((samples.at(-1)?.at ?? 0) - first);
  const peak = $derived(Math.max(0, ...samples.map(({ value }) => value)));
  const shown = $derived(pointed ?? samples.at(-1));
  const x = (at: number) => ((at - first) / span) * 100;
  const line = $derived(
    samples.map(({ at, value }) => `${x(at)},${98 - (value / (peak || 1)) * 88}`).join(' '),
  );

  function point({ offsetX, currentTarget }: PointerEvent & { currentTarget: Element }) {
    pointed = samples.find(
      ({ at }) => at + STEP_MS / 2 >= first + (offsetX / currentTarget.clientWidth) * span,
    );
  }
</script>

<figure class="panel" aria-label={label}>
  <div class="row">
    <p class="grow">
      <strong>{shown ? amount(shown.value) : '–'}</strong>
      <span class="quiet">{label}{unit} {pointed ? `at ${clockTime(pointed.at)}` : ''}</span>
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
      columns={['Time', label + unit]}
      numeric={[label + unit]}
      empty="No data yet."
    >
      {#snippet cells({ at, value })}
        <td>{clockTime(at)}</td>
        <td>{amount(value)}</td>
      {/snippet}
    </Table>
  {:else}
    <svg
      viewBox="0 0 100 100"
      preserveAspectRatio="none"
      role="img"
      aria-label="{label} over time"
      onpointermove={point}
      onpointerleave={() => (pointed = undefined)}
    >
      {#if span}
        <polygon points="0,100 {line} 100,100" />
        <polyline points={line} />
        {#if pointed}<path d="M{x(pointed.at)} 0v100" />{/if}
      {/if}
    </svg>
    <div class="row">
      <small class="grow">{span ? `last ${duration(span)}` : 'measuring…'}</small>
      <small>peak {amount(peak)}{unit}</small>
    </div>
  {/if}
</figure>

<style>
  strong {
    font-size: 1.25rem;
    font-variant-numeric: tabular-nums;
  }
  svg {
    display: block;
    width: 100%;
    height: 52px;
    margin-block: 4px;
    border-bottom: var(--border);
  }
  polygon {
    fill: var(--accent);
    opacity: 0.1;
  }
  polyline,
  path {
    fill: none;
    stroke: var(--accent);
    stroke-width: 1.5;
    stroke-linejoin: round;
    vector-effect: non-scaling-stroke;
  }
</style>
