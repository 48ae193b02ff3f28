<!-- @component Units on country outlines, or on tiles if the node has a tile URL. Follows the units until the user moves it. -->
<script lang="ts">
  import { type Snippet, onMount, untrack } from 'svelte';
  import Markers from '$lib/map/Markers.svelte';
  import { CLUSTER_RADIUS_PX, clustersOf } from '$lib/map/clusters';
  import { OUTLINE_ZOOM, outlines } from '$lib/map/outlines';
  import { TILE_PX, type View, ZOOM_MAX, fit, gridOf, offsetIn, tilesOf } from '$lib/map/projection';
  import { type TileSource, tileSource, tileUrl } from '$lib/map/tiles';
  import { FEW_UNITS_MAX, type Unit } from '$lib/map/units';

  /** Closer than this, the coarse outlines would put markers on the wrong side of a coast. */
  const OUTLINE_ZOOM_MAX = 9;
  /** A pointer that moves further than this drags the map, and doesn't click. */
  const CLICK_SLACK_PX = 4;
  const KEY_STEP_PX = 80;
  const ARROWS: Record<string, [number, number]> = {
    ArrowLeft: [-1, 0],
    ArrowRight: [1, 0],
    ArrowUp: [0, -1],
    ArrowDown: [0, 1],
  };

  interface Props {
    units: Unit[];
    selected?: Unit;
    trail: Unit[];
    tails: Unit[][];
    /** What the map shows, in a few words. */
    summary: string;
    now: number;
    staleMs: number;
    onselect: (unit: Unit) => void;
    /** Called for a cluster whose members are too close for any zoom to separate. */
    onstack: (units: Unit[]) => void;
    /** Controls directly below the map. */
    children: Snippet;
  }
  let { units, selected, trail, tails, summary, now, staleMs, onselect, onstack, children }: Props = $props();
  let width = $state(0);
  let height = $state(0);
  let view = $state.raw<View>(fit([], 0, 0));
  let moved = $state(false);
  let source = $state.raw<TileSource>();
  let tilesFail = $state(false);
  let drag: { x: number; y: number } | undefined;
  let draggedPx = 0;
  let fitted = '';

  const scale = $derived(TILE_PX * 2 ** view.zoom);
  const grid = $derived(gridOf(view, width, height));
  const zoom = $derived(view.zoom);
  // Tiles exist only for whole zooms. Without them, the units can fill more of the view.
  const zoomStep = $derived(source ? 1 : 0.25);
  const clusters = $derived(
    clustersOf(
      units.filter((unit) => unit !== selected),
      // A few units are grouped only if their markers would touch.
      units.length > FEW_UNITS_MAX ? zoom : zoom + 1,
    ),
  );
  const isInView = ({ x, y }: { x: number; y: number }, marginPx = 0) =>
    Math.abs(x) <= width / 2 + marginPx && Math.abs(y) <= height / 2 + marginPx;
  // A cluster just outside the view may have members inside it.
  const shown = $derived(
    clusters.flatMap((cluster) => {
      const offset = offsetIn(view, cluster);
      return isInView(offset, CLUSTER_RADIUS_PX) ? { ...offset, members: cluster.members } : [];
    }),
  );
  const copies = $derived.by(() => {
    // One more copy on each side holds the countries that cross the antimeridian.
    const [first, last] = [-1, 1].map((side) => Math.floor(view.x + side * (width / 2 / scale + 0.05)));
    return Array.from({ length: last - first + 1 }, (_, index) => first + index);
  });

  // Refitting on every update would make the map shake, so it waits until a unit is added or leaves the view.
  $effect(() => {
    if (moved) return;
    const [points, state] = [[...units, ...trail], [units.length, width, height, zoomStep].join()];
    if (state === fitted && untrack(() => points.every((point) => isInView(offsetIn(view, point))))) return;
    fitted = state;
    view = fit(points, width, height, zoomStep);
  });

  onMount(() => void tileSource().then((found) => (source = found)));

  function move(right: number, down: number, closer = 0) {
    moved = true;
    view = {
      x: view.x + right / scale,
      y: Math.min(Math.max(view.y + down / scale, 0), 1),
      zoom: Math.min(Math.max(view.zoom + closer, 0), ZOOM_MAX),
    };
  }

  function show(next: View) {
    [moved, view] = [true, next];
  }

  function expand(members: Unit[]) {
    if (clustersOf(members, ZOOM_MAX).length === 1) return onstack(members);
    const closest = fit(members, width, height);
    show({ ...closest, zoom: Math.min(Math.max(closest.zoom, view.zoom + 1), ZOOM_MAX) });
  }

  function onpointermove({ buttons, clientX, clientY }: PointerEvent) {
    if (drag && buttons) {
      draggedPx += Math.hypot(drag.x - clientX, drag.y - clientY);
      move(drag.x - clientX, drag.y - clientY);
    }
    drag = drag && buttons ? { x: clientX, y: clientY } : undefined;
  }

  function onkeydown(event: KeyboardEvent) {
    const [right, down] = ARROWS[event.key] ?? [];
    if (right === undefined) return;
    event.preventDefault();
    move(right * KEY_STEP_PX, down * KEY_STEP_PX);
  }
</script>

<svelte:window {onpointermove} onpointerup={() => (drag = undefined)} />
<figure class="stack" aria-label="Map">
  <!-- svelte-ignore a11y_no_noninteractive_tabindex, a11y_no_noninteractive_element_interactions -->
  <div
    class={['map', { sea: view.zoom <= OUTLINE_ZOOM_MAX }]}
    role="application"
    aria-label="Positions. The arrow keys move the map, and the table below lists the same positions."
    tabindex="0"
    bind:clientWidth={width}
    bind:clientHeight={height}
    onpointerdown={({ clientX, clientY }) => ([drag, draggedPx] = [{ x: clientX, y: clientY }, 0])}
    onclickcapture={(event) => draggedPx > CLICK_SLACK_PX && event.stopPropagation()}
    ondblclick={(event) => {
      const { left, top } = event.currentTarget.getBoundingClientRect();
      move((event.clientX - left - width / 2) / 2, (event.clientY - top - height / 2) / 2, 1);
    }}
    ondragstart={(event) => event.preventDefault()}
    {onkeydown}
  >
    <svg viewBox="{-width / 2} {-height / 2} {width} {height}" aria-hidden="true">
      {#if view.zoom <= OUTLINE_ZOOM_MAX}
        {#each copies as copy (copy)}
          <path
            d={outlines()}
            transform="translate({(copy - view.x) * scale} {-view.y * scale}) scale({2 **
              (view.zoom - OUTLINE_ZOOM)})"
          />
        {/each}
      {/if}
      {#each grid.parallels as { at, text }, index (index)}
        <line x1={-width / 2} x2={width / 2} y1={at} y2={at} />
        <text class="degrees" x={4 - width / 2} y={at - 3}>{text}</text>
      {/each}
      {#each grid.meridians as { at, text }, index (index)}
        <line x1={at} x2={at} y1={-height / 2} y2={height / 2} />
        <text class="degrees" x={at + 3} y={height / 2 - 4}>{text}</text>
      {/each}
    </svg>
    {#if source && Number.isInteger(zoom)}
      {#each tilesOf(view, width, height) as { key, values, left, top } (key)}
        <img
          alt=""
          src={tileUrl(source, values)}
          referrerpolicy="origin"
          style:left="{Math.round(left + width / 2)}px"
          style:top="{Math.round(top + height / 2)}px"
          onload={() => (tilesFail = false)}
          onerror={({ currentTarget }) => {
            currentTarget.setAttribute('hidden', '');
            tilesFail = true;
          }}
        />
      {/each}
    {/if}
    <svg viewBox="{-width / 2} {-height / 2} {width} {height}" aria-hidden="true">
      <Markers
        {view}
        {width}
        clusters={shown}
        {selected}
        {trail}
        {tails}
        {now}
        {staleMs}
        {onselect}
        onexpand={expand}
      />
    </svg>
  </div>
  {@render children()}
  <div class="row">
    <button disabled={view.zoom >= ZOOM_MAX} onclick={() => move(0, 0, 1)}>Zoom in</button>
    <button disabled={view.zoom <= 0} onclick={() => move(0, 0, -1)}>Zoom out</button>
    <button disabled={!moved} onclick={() => ([moved, fitted] = [false, ''])}>Show all</button>
    {#if trail.length}<button onclick={() => show(fit(trail, width, height))}>Show trail</button>{/if}
    <p class="grow quiet">{summary}</p>
    <small>
      Triangles are silent devices. Hollow markers are stale, and a cluster's ring is its stale share.
      {#if tilesFail}Tiles failed to load from the server in PEAT_UI_TILE_URL.{/if}
      {#if source?.credit}Tiles: {source.credit}.{/if}
      {view.zoom <= OUTLINE_ZOOM_MAX ? 'Coarse outlines: Natural Earth.' : 'Zoom out to see outlines.'}
    </small>
  </div>
</figure>

<style>
  .map {
    position: relative;
    height: clamp(280px, 100dvh - 370px - var(--banner), 720px);
    overflow: hidden;
    border: var(--border);
    border-radius: var(--radius);
    cursor: grab;
    touch-action: none;
    user-select: none;
  }
  .sea {
    background: var(--accent-ground);
  }
  svg {
    position: absolute;
    width: 100%;
    height: 100%;
    font-size: 0.75rem;
  }
  img {
    position: absolute;
    width: 256px;
    height: 256px;
  }
  path {
    fill: var(--ground);
    fill-rule: evenodd;
    stroke: var(--edge);
    stroke-width: 0.6;
    vector-effect: non-scaling-stroke;
  }
  line {
    stroke: var(--line);
  }
  .degrees {
    fill: var(--quiet);
  }
</style>
