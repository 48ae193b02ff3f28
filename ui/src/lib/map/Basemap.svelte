<!-- @component Draws the outlines and any tiles on a map, and shows their credits and failures. -->
<script lang="ts">
  import { onMount, untrack } from 'svelte';
  import { MediaQuery } from 'svelte/reactivity';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { addOutlines } from '#lib/map/outlines.ts';
  import { type TileSetting, type Tiles, openTiles } from '#lib/map/tiles.ts';
  import type { Viewport } from '#lib/map/viewport.svelte.ts';
  import { preferences } from '#lib/preferences.svelte.ts';

  /** Keeps the labels and trails of a dark theme readable on tiles that were made for a light one. */
  const DIMMED = 'brightness(0.55)';
  const RETRY_INTERVAL_MS = 5000;

  let { viewport, setting }: { viewport: Viewport; setting?: TileSetting } = $props();
  let tiles = $state.raw<Tiles>();
  let warning = $state('');
  const prefersDark = new MediaQuery('prefers-color-scheme: dark');
  const theme = $derived(preferences.theme.value);
  const isDark = $derived(theme === 'dark' || (theme !== 'light' && prefersDark.current));

  const isOffline = $derived(connection.lasts(connection.lostSince) || connection.ended);

  onMount(() => addOutlines(viewport.library, viewport.map));

  async function open(): Promise<void> {
    if (setting) tiles = (await openTiles(viewport.library, setting, (text) => (warning = text))) ?? tiles;
  }

  // The libraries never repeat a failed read, so the tiles are opened again after an outage, and while they fail.
  $effect(() => {
    if (!isOffline) void untrack(open);
  });
  $effect(() => {
    if (!warning || isOffline) return;
    const timer = setInterval(open, RETRY_INTERVAL_MS);
    return () => clearInterval(timer);
  });

  // A canvas doesn't follow the theme, so a new layer replaces it.
  $effect(() => {
    const layer = tiles?.createLayer(isDark).addTo(viewport.map);
    const container = layer?.getContainer();
    if (isDark && container?.classList.contains('raster')) container.style.filter = DIMMED;
    return () => layer?.remove();
  });
</script>

<small>
  {#if warning}<strong>{warning}</strong>{/if}
  {#if tiles?.credit}Tiles: {tiles.credit}.{/if}
  Outlines: Natural Earth.
</small>

<style>
  small {
    position: absolute;
    right: 0;
    bottom: 0;
    z-index: 600;
    /* This leaves room for the scale. */
    max-width: calc(100% - 120px);
    padding: 1px 6px;
    border: 1px solid transparent;
    border-top-left-radius: var(--radius);
    background: var(--ground);
    pointer-events: none;
  }
  strong {
    color: var(--warn);
  }
</style>
