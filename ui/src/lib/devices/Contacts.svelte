<!-- @component Up to a week of a device's contacts and link quality, by the hour. -->
<script lang="ts">
  import { connection } from '#lib/api/connection.svelte.ts';
  import type { Schemas } from '#lib/api/routes.ts';
  import Chart from '#lib/components/Chart.svelte';
  import { type Sample, axisStart } from '#lib/components/axes.ts';

  const HOUR_MS = 3_600_000;
  const HOURS = 7 * 24;

  let { contacts }: { contacts: Schemas['ContactHourView'][] } = $props();
  const until = $derived((Math.floor(connection.now / HOUR_MS) + 1) * HOUR_MS);
  const first = $derived(Math.min(until - HOUR_MS, ...contacts.map(({ began_at }) => began_at)));
  const from = $derived(axisStart(first, until, HOURS * HOUR_MS));
  const minutes = $derived.by(() => {
    const byHour = new Map(contacts.map((hour) => [hour.began_at, hour.minutes.length]));
    return Array.from({ length: (until - from) / HOUR_MS }, (_, index) => from + index * HOUR_MS).map(
      (at) => ({
        at,
        value: byHour.get(at) ?? 0,
      }),
    );
  });

  function measured(field: 'round_trip_ms' | 'loss', factor = 1): Sample[] {
    return contacts.flatMap(({ began_at: at, [field]: value }) =>
      typeof value === 'number' && at >= from ? { at, value: value * factor } : [],
    );
  }
</script>

{#snippet chart(label: string, samples: Sample[])}
  <Chart
    {label}
    {samples}
    {from}
    {until}
    stepMs={HOUR_MS}
    current={samples.find(({ at }) => at === until - HOUR_MS)?.value}
    currentLabel="this hour"
  />
{/snippet}

{@render chart('Minutes connected', minutes)}
<div class="columns">
  {@render chart('Round trip (ms)', measured('round_trip_ms'))}
  {@render chart('Packet loss (%)', measured('loss', 100))}
</div>

<style>
  .columns {
    gap: 12px;
  }
</style>
