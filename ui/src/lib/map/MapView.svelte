<!--
@component Units on a map. It follows them until the user moves it, and the `view` parameter then holds the view.
-->
<script lang="ts">
  import { type Snippet, onMount, untrack } from 'svelte';
  import { param, setParams } from '#lib/address.ts';
  import Notice from '#lib/components/Notice.svelte';
  import Basemap from '#lib/map/Basemap.svelte';
  import Markers from '#lib/map/Markers.svelte';
  import { CLUSTER_RADIUS_PX, clustersOf } from '#lib/map/clusters.ts';
  import { loadLibrary } from '#lib/map/library.ts';
  import { type TileSetting, readTileSetting } from '#lib/map/tiles.ts';
  import { FEW_UNITS_MAX, type PlacedUnit, type Unit } from '#lib/map/units.ts';
  import { type Point, type SavedView, ZOOM_MAX, formatView, offsetIn, parseView } from '#lib/map/view.ts';
  import { Viewport } from '#lib/map/viewport.svelte.ts';

  /** Browsers limit how often a page may change its URL, so the map must rest for this long first. */
  const SETTLE_MS = 250;
  /** The `view` that follows all units, although one is selected. */
  const ALL = 'all';

  interface Props {
    units: Unit[];
    /** The key of the selected unit. The map centers on it, unless there is a `view`. */
    selectedKey: string;
    trail: Unit[];
    tails: Unit[][];
    /** What the map shows, in a few words. */
    summary: string;
    now: number;
    staleMs: number;
    /** Called for a cluster whose members are too close for any zoom to separate. */
    onstack: (units: Unit[]) => void;
    /** Shown beside the map while a unit is selected. */
    details: Snippet;
    /** Controls directly below the map. */
    children: Snippet;
  }
  let { units, selectedKey, trail, tails, summary, now, staleMs, onstack, details, children }: Props =
    $props();
  let element: HTMLElement;
  let width = $state(0);
  let height = $state(0);
  let viewport = $state.raw<Viewport>();
  let tileSetting = $state.raw<TileSetting>();
  let hasFailed = $state(false);
  /** Whether the view is the user's, and doesn't follow the units. */
  let isFixed = $state(false);
  let knownParameter = '';
  let fitted = '';
  let saving: ReturnType<typeof setTimeout>;

  const place = (list: Unit[], on = viewport): PlacedUnit[] =>
    on ? list.map((unit) => ({ ...unit, ...on.project(unit.position) })) : [];
  const placed = $derived(place(units));
  const placedTrail = $derived(place(trail));
  const selected = $derived(placed.find(({ key }) => key === selectedKey));
  const centered = $derived(param('view') === ALL ? undefined : selected);
  const zoom = $derived(viewport?.view.zoom ?? 0);
  const clusters = $derived(
    clustersOf(
      placed.filter((unit) => unit !== selected),
      // A few units are grouped only if their markers would touch.
      units.length > FEW_UNITS_MAX ? zoom : zoom + 1,
    ),
  );
  const isInView = ({ x, y }: Point, marginPx = 0) =>
    Math.abs(x) <= width / 2 + marginPx && Math.abs(y) <= height / 2 + marginPx;
  // A cluster just outside the view may have members inside it.
  const shown = $derived(
    clusters.flatMap((cluster) => {
      const offset = offsetIn(viewport!.view, cluster);
      return isInView(offset, CLUSTER_RADIUS_PX) ? { ...offset, members: cluster.members } : [];
    }),
  );

  onMount(() => {
    let isClosed = false;
    Promise.all([loadLibrary(), readTileSetting()]).then(
      ([library, setting]) => {
        if (isClosed) return;
        tileSetting = setting;
        viewport = new Viewport(library, element, {
          hasTiles: !!setting,
          onmovestart: () => (isFixed = true),
          onmoveend: saveView,
        });
      },
      () => (hasFailed = true),
    );
    return () => {
      isClosed = true;
      viewport?.map.remove();
      clearTimeout(saving);
    };
  });

  $effect(() => {
    if (width && height) viewport?.resize();
  });

  // A link or the browser's history changes the view through the URL.
  const parameter = $derived(param('view'));
  $effect(() => {
    if (!viewport || parameter === knownParameter) return;
    knownParameter = parameter;
    clearTimeout(saving);
    const saved = parseView(parameter);
    isFixed = !!saved;
    fitted = '';
    if (saved) viewport.show(saved);
  });

  // Refitting on every update would make the map shake, so it waits until a unit is added or leaves the view.
  $effect(() => {
    const target = viewport;
    if (!target || isFixed) return;
    const followed = centered ? [centered] : [...placed, ...placedTrail];
    const state = [units.length, width, height, centered?.key].join();
    const areInView = untrack(() => followed.every((unit) => isInView(offsetIn(target.view, unit))));
    if (state === fitted && areInView) return;
    fitted = state;
    const all = target.fit((centered ? placed : followed).map(({ position }) => position));
    target.show(centered ? { ...centered.position, zoom: Math.max(all.zoom, target.singleZoom) } : all);
  });

  function saveView() {
    isFixed = true;
    clearTimeout(saving);
    saving = setTimeout(() => {
      knownParameter = formatView(viewport!.saved);
      void setParams({ view: knownParameter });
    }, SETTLE_MS);
  }

  function show(view: SavedView) {
    viewport!.show(view);
    saveView();
  }

  function showAll() {
    clearTimeout(saving);
    isFixed = false;
    fitted = '';
    void setParams({ view: selectedKey ? ALL : '' });
  }

  function select({ key }: Unit) {
    void setParams({ unit: key === selectedKey ? '' : key, ...(!isFixed && { view: ALL }) });
  }

  const fit = (list: Unit[]) => viewport!.fit(list.map(({ position }) => position));

  function expand(members: PlacedUnit[]) {
    if (clustersOf(members, ZOOM_MAX).length === 1) return onstack(members);
    const closest = fit(members);
    show({ ...closest, zoom: Math.min(Math.max(closest.zoom, zoom + 1), ZOOM_MAX) });
  }
</script>

{#if hasFailed}
  <Notice tone="bad" role="alert">
    Failed to load the map. The gateway may have been upgraded since this page was opened.
    {#snippet actions()}<button onclick={() => location.reload()}>Reload</button>{/snippet}
  </Notice>
{/if}
<figure class="stack" aria-label="Map">
  <div class={['stage', { split: selectedKey }]}>
    <!-- Leaflet adds classes to this element, so its `class` must stay constant. -->
    <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
    <div
      class="map"
      role="application"
      aria-label="Positions. The arrow keys move the map, plus and minus zoom it, and the table below lists the same positions."
      aria-busy={!viewport && !hasFailed}
      tabindex="0"
      bind:this={element}
      bind:clientWidth={width}
      bind:clientHeight={height}
    >
      <svg
        class="markers"
        viewBox="{-width / 2} {-height / 2} {width} {height}"
        aria-hidden="true"
        onclickcapture={(event) => viewport?.wasDragged && event.stopPropagation()}
      >
        {#if viewport}
          <Markers
            view={viewport.view}
            {width}
            clusters={shown}
            {selected}
            trail={placedTrail}
            tails={tails.map((tail) => place(tail))}
            {now}
            {staleMs}
            onselect={select}
            onexpand={expand}
          />
        {/if}
      </svg>
      {#if viewport}<Basemap {viewport} setting={tileSetting} />{/if}
    </div>
    {#if selectedKey}{@render details()}{/if}
  </div>
  {@render children()}
  <div class="row">
    <button disabled={!viewport || zoom >= ZOOM_MAX} onclick={() => viewport?.map.zoomIn()}>Zoom in</button>
    <button disabled={zoom <= 0} onclick={() => viewport?.map.zoomOut()}>Zoom out</button>
    <button disabled={!isFixed && !centered} onclick={showAll}>Show all</button>
    {#if placedTrail.length}<button onclick={() => show(fit(trail))}>Show trail</button>{/if}
    <p class="grow quiet">{summary}</p>
    <small>
      Triangles are silent devices. Hollow markers are stale, and a cluster's ring is its stale share. The
      outlines can be off by a few kilometers.
    </small>
  </div>
</figure>

<style>
  .stage {
    --map-height: clamp(280px, 100dvh - 370px - var(--banner), 720px);
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 12px;
  }
  @media (width >= 960px) {
    .split {
      grid-template: var(--map-height) / minmax(0, 1fr) 300px;
    }
  }
  .map {
    position: relative;
    /* Leaflet's z-indexes must not compete with those of menus. */
    isolation: isolate;
    height: var(--map-height);
    overflow: hidden;
    border: var(--border);
    border-radius: var(--radius);
    background: light-dark(#d5e5f7, #121f33);
    font: inherit;
    user-select: none;
  }
  .markers {
    position: absolute;
    /* This is between Leaflet's layers and its scale. */
    z-index: 500;
    width: 100%;
    height: 100%;
    font-size: 0.75rem;
  }
  .map :global {
    .leaflet-outlines-pane {
      /* This is below the tiles. */
      z-index: 100;
    }
    .land {
      fill: light-dark(#ffffff, #23282e);
      fill-opacity: 1;
      stroke: var(--edge);
      stroke-width: 0.8;
    }
    .leaflet-control-scale-line {
      border-color: var(--quiet);
      background: var(--ground);
      color: var(--text);
      font-size: 0.75rem;
      text-shadow: none;
    }
  }
</style>
