<!-- @component The SVG layer of a map's units: clusters, labeled markers, and the selected unit with its trail. -->
<script lang="ts">
  import { type Box, type Cluster, placeLabels } from '#lib/map/clusters.ts';
  import type { PlacedUnit } from '#lib/map/units.ts';
  import { type Point, type View, WORLD_PX, offsetIn } from '#lib/map/view.ts';
  import { withMarks } from '#lib/text/names.ts';
  import { amount, counted, duration, sumOf } from '#lib/text/units.ts';

  const MARKER_PX = 7;
  const TRIANGLE = 'M0-10 10 7H-10z';
  /** An estimate, because measuring hundreds of labels would make panning slow. */
  const CHARACTER_PX = 7;
  /** Maximum number of a trail's positions that get a dot. The line passes through all. */
  const DOTS_MAX = 200;
  /** Closer dots would merge into a thick line. */
  const DOT_GAP_PX_MIN = 6;

  interface Props {
    view: View;
    width: number;
    /** Those in view, at their offsets from the center in pixels. */
    clusters: Cluster<PlacedUnit>[];
    selected?: PlacedUnit;
    /** Oldest first. */
    trail: PlacedUnit[];
    /** The recent positions of the other units. */
    tails: PlacedUnit[][];
    /** The time that ages refer to. */
    now: number;
    staleMs: number;
    onselect: (unit: PlacedUnit) => void;
    onexpand: (units: PlacedUnit[]) => void;
  }
  let { view, width, clusters, selected, trail, tails, now, staleMs, onselect, onexpand }: Props = $props();

  const isStale = ({ time }: PlacedUnit) => now - time > staleMs;
  const radiusOf = (count: number) => (count > 1 ? 9 + 2.5 * String(count).length : MARKER_PX);
  const around = ({ x, y }: Point, radius: number): Box => ({
    left: x - radius,
    right: x + radius,
    top: y - radius,
    bottom: y + radius,
  });

  const groups = $derived(clusters.filter(({ members }) => members.length > 1));
  const singles = $derived.by(() => {
    const chosen = selected ? [{ ...offsetIn(view, selected), members: [selected] }] : [];
    const all = [...chosen, ...clusters.filter(({ members }) => members.length === 1)].map(
      ({ x, y, members: [unit] }) => {
        const name = withMarks(unit.label.replace(/^(.{24}).+/su, '$1…'));
        const age =
          (unit.state ? `${unit.state}, ` : '') + duration(Math.floor((now - unit.time) / 1000) * 1000);
        const length = (name.length + age.length + 1) * CHARACTER_PX;
        const isFlipped = x > 0 && x + 12 + length > width / 2;
        const left = isFlipped ? x - 12 - length : x + 12;
        return {
          x,
          y,
          unit,
          name,
          age,
          isFlipped,
          box: { left, right: left + length, top: y - 8, bottom: y + 8 },
        };
      },
    );
    const fits = placeLabels(
      all.map(({ box }) => box),
      [
        ...clusters.map((cluster) => around(cluster, radiusOf(cluster.members.length))),
        // The selected unit's label is shown even if it doesn't fit.
        ...(selected ? [all[0].box] : []),
      ],
    );
    // The selected unit is drawn last, on top of the others.
    return all.map((one, index) => ({ ...one, isLabeled: fits[index] })).toReversed();
  });

  /** Each step takes the short way, so that a trail across the antimeridian doesn't span the world. */
  function pathOf(positions: PlacedUnit[]) {
    const world = WORLD_PX * 2 ** view.zoom;
    let previous = 0;
    return positions
      .toReversed()
      .map((unit) => {
        const { x, y } = offsetIn(view, unit);
        previous = x + Math.round((previous - x) / world) * world;
        return { x: previous, y, isPast: unit.time <= now };
      })
      .toReversed();
  }
  const path = $derived(pathOf(trail));
  const dots = $derived(
    path
      .filter(({ x, y }, index) => {
        const next = path.at(index + 1);
        return !next || Math.hypot(next.x - x, next.y - y) >= DOT_GAP_PX_MIN;
      })
      .slice(-DOTS_MAX),
  );
  const pastCount = $derived(path.filter(({ isPast }) => isPast).length);
  const line = (points: Point[]) => points.map(({ x, y }) => `${x.toFixed(1)},${y.toFixed(1)}`).join(' ');
</script>

{#each tails as tail (tail[0].key)}<polyline class="tail" points={line(pathOf(tail))} />{/each}
<polyline class="later" points={line(path.slice(Math.max(pastCount - 1, 0)))} />
<polyline class="trail" points={line(path.slice(0, pastCount))} />
{#each dots as { x, y }, index (index)}<circle class="dot" cx={x} cy={y} r="2.5" />{/each}
{#each groups as { x, y, members } (members[0].key)}
  {const stale = $derived(sumOf(members, (unit) => Number(isStale(unit))))}
  {const silent = $derived(sumOf(members, ({ state }) => Number(state === 'silent')))}
  {const radius = $derived(radiusOf(members.length))}
  <g
    class={['cluster', { stale: stale === members.length }]}
    role="presentation"
    transform="translate({x} {y})"
    onclick={() => onexpand(members)}
  >
    <title>{counted(members.length, 'document')}, {amount(stale)} stale, {amount(silent)} silent</title>
    <circle r={radius} />
    {#if stale && stale < members.length}
      <circle
        class="share"
        r={radius + 2}
        pathLength={members.length}
        stroke-dasharray="{stale} {members.length}"
      />
    {/if}
    <text y="4">{members.length}</text>
    {#if silent}<path d={TRIANGLE} transform="translate({radius} {-radius})" />{/if}
  </g>
{/each}
{#each singles as { x, y, unit, name, age, isFlipped, isLabeled } (unit.key)}
  <g
    class={[
      'unit',
      {
        stale: isStale(unit) || unit.state === 'retired',
        silent: unit.state === 'silent',
        selected: unit === selected,
        labeled: isLabeled || unit === selected,
      },
    ]}
    role="presentation"
    transform="translate({x} {y})"
    onclick={() => onselect(unit)}
  >
    <circle class="target" r="11" />
    {#if unit.state === 'silent'}<path d={TRIANGLE} />{:else}<circle r="6" />{/if}
    <text x={isFlipped ? -14 : 14} y="4" text-anchor={isFlipped ? 'end' : 'start'}>
      <tspan>{name}</tspan>
      <tspan class="age">{age}</tspan>
    </text>
  </g>
{/each}

<style>
  g {
    cursor: pointer;
  }
  circle {
    fill: var(--accent);
    stroke: var(--ground);
    stroke-width: 2;
  }
  .stale circle {
    fill: var(--ground);
    stroke: var(--off);
  }
  path {
    fill: var(--warn);
    stroke: var(--ground);
    stroke-width: 2;
  }
  .unit .target {
    fill: transparent;
    stroke: none;
  }
  .selected .target {
    stroke: var(--text);
  }
  .share {
    fill: none;
    stroke: var(--off);
    stroke-width: 3;
    rotate: -90deg;
  }
  .cluster text {
    fill: var(--ground);
    font-size: 0.6875rem;
    font-weight: 600;
    text-anchor: middle;
  }
  .cluster.stale text,
  .age {
    fill: var(--quiet);
  }
  .silent .age {
    fill: var(--warn);
  }
  .unit text {
    display: none;
    fill: var(--text);
    paint-order: stroke;
    stroke: var(--ground);
    stroke-linejoin: round;
    stroke-width: 3;
  }
  .labeled text,
  .unit:hover text {
    display: inline;
  }
  .unit tspan {
    unicode-bidi: isolate;
  }
  polyline {
    fill: none;
    stroke: var(--text);
    stroke-linejoin: round;
    stroke-width: 2;
  }
  .tail {
    stroke: var(--accent);
    opacity: 0.4;
  }
  .later {
    stroke: var(--off);
    stroke-dasharray: 3 5;
  }
  .dot {
    fill: var(--text);
    stroke: none;
  }
</style>
