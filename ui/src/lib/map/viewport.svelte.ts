// A Leaflet map, with its view as reactive state. Tells the user's movements from those of the page.

import type { Map as LeafletMap } from 'leaflet';
import type { Library } from '#lib/map/library.ts';
import {
  type Coordinates,
  type Point,
  type SavedView,
  type View,
  ZOOM_MAX,
  extentOf,
} from '#lib/map/view.ts';

const FIT_MARGIN_PX = 48;
/** The closest zoom that fitting chooses, so that nearby markers have surroundings. */
const FIT_ZOOM_MAX = 15;
const WORLD: SavedView = { latitude: 30, longitude: 0, zoom: 1 };

interface Options {
  hasTiles: boolean;
  onmovestart: () => void;
  onmoveend: () => void;
}

export class Viewport {
  readonly map: LeafletMap;
  /** The zoom for a single marker. Outlines need a wider view than tiles to show where it is. */
  readonly singleZoom: number;
  view = $state.raw<View>({ x: 0, y: 0, zoom: 0 });
  #isMovedByPage = false;

  constructor(
    readonly library: Library,
    element: HTMLElement,
    { hasTiles, onmovestart, onmoveend }: Options,
  ) {
    this.singleZoom = hasTiles ? 12 : 5;
    this.map = library.L.map(element, {
      minZoom: 0,
      maxZoom: ZOOM_MAX,
      // Tiles are sharp only at whole zooms. Without them, the units can fill more of the view.
      zoomSnap: hasTiles ? 1 : 0.25,
      worldCopyJump: true,
      // Animations are slow without a GPU, and the markers couldn't follow them.
      zoomAnimation: false,
      fadeAnimation: false,
      trackResize: false,
      zoomControl: false,
      attributionControl: false,
    });
    this.map.on('move zoom', () => {
      const { x, y } = this.map.project(this.map.getCenter(), 0);
      this.view = { x, y, zoom: this.map.getZoom() };
    });
    this.map.on('movestart', () => this.#isMovedByPage || onmovestart());
    this.map.on('moveend', () => this.#isMovedByPage || onmoveend());
    this.show(WORLD);
    library.L.control.scale({ imperial: false }).addTo(this.map);
  }

  get saved(): SavedView {
    const { lat, lng } = this.map.getCenter().wrap();
    return { latitude: lat, longitude: lng, zoom: this.map.getZoom() };
  }

  /** Whether the pointer has dragged the map since it was last pressed. */
  get wasDragged(): boolean {
    return (this.map.dragging as unknown as { moved(): boolean }).moved();
  }

  project({ latitude, longitude }: Coordinates): Point {
    const { x, y } = this.map.project([latitude, longitude], 0);
    return { x, y };
  }

  /** Returns the closest view that shows all positions. */
  fit(positions: Coordinates[]): SavedView {
    if (positions.length === 0) return WORLD;
    if (positions.length === 1) return { ...positions[0], zoom: this.singleZoom };
    const { L } = this.library;
    const { west, east, south, north } = extentOf(positions);
    const bounds = L.latLngBounds([south, west], [north, east]);
    const zoom = this.map.getBoundsZoom(bounds, false, L.point(2 * FIT_MARGIN_PX, 2 * FIT_MARGIN_PX));
    const corners = [bounds.getSouthWest(), bounds.getNorthEast()].map((one) => this.map.project(one, 0));
    const { lat, lng } = this.map.unproject(L.bounds(corners).getCenter(), 0).wrap();
    return { latitude: lat, longitude: lng, zoom: Math.min(zoom || 0, FIT_ZOOM_MAX) };
  }

  show({ latitude, longitude, zoom }: SavedView) {
    this.#move(() => this.map.setView([latitude, longitude], zoom, { animate: false }));
  }

  /** Adapts to a new size of the element, and keeps the center. */
  resize() {
    this.#move(() => this.map.invalidateSize());
  }

  #move(change: () => void) {
    this.#isMovedByPage = true;
    change();
    this.#isMovedByPage = false;
  }
}
