// A plain style for vector tiles: water, woods, buildings, roads, borders and the names of places. It covers the three
// common schemas, whose layers are listed in this order: Protomaps, OpenMapTiles, Shortbread.

import type { GridLayer } from 'leaflet';
import type { Header, PMTiles } from 'pmtiles';
import type { Feature, Filter, PaintSymbolizer } from 'protomaps-leaflet';
import type { Library } from '#lib/map/library.ts';

const LAYERS = {
  earth: ['earth'],
  cover: ['landuse', 'landcover', 'land'],
  water: ['water', 'ocean', 'water_polygons'],
  rivers: ['water', 'waterway', 'water_lines'],
  buildings: ['buildings', 'building'],
  roads: ['roads', 'transportation', 'streets'],
  borders: ['boundaries', 'boundary'],
  places: ['places', 'place', 'place_labels'],
};
export const DRAWN_LAYERS = [...new Set(Object.values(LAYERS).flat())];

const TILE_PX = 256;
/** Below this zoom, the outlines are accurate enough to tell land from sea, which an archive may not do at all. */
const GROUND_ZOOM_MIN = 9;
const GREEN_KINDS = ['forest', 'wood', 'park', 'grass', 'scrub'];
const MAJOR_ROAD_KINDS = ['highway', 'major_road', 'motorway', 'trunk', 'primary', 'secondary'];

/** Land and water have the colors of the outlines, which continue where the tiles end. */
const LIGHT = {
  land: '#ffffff',
  water: '#d5e5f7',
  green: '#e9f3e6',
  building: '#e6e8eb',
  road: '#d3d8de',
  majorRoad: '#b4bcc5',
  text: '#4d5761',
};
const DARK: typeof LIGHT = {
  land: '#23282e',
  water: '#121f33',
  green: '#22302a',
  building: '#30373e',
  road: '#3c444d',
  majorRoad: '#59636e',
  text: '#b4bdc6',
};

const kindOf = ({ props }: Feature) => String(props.kind ?? props.class ?? props['pmap:kind']);

/**
 * Paints a tile as land, because two of the schemas describe only the sea. It stops at the archive's bounds, beyond which
 * a tile may be blank. Unlike the layer's `backgroundColor`, it also leaves the outlines visible where there is no tile.
 */
function ground({ L }: Library, { minLon, minLat, maxLon, maxLat }: Header, color: string): PaintSymbolizer {
  const hasBounds = minLon < maxLon && minLat < maxLat;
  const area = hasBounds
    ? L.latLngBounds([minLat, minLon], [maxLat, maxLon])
    : L.latLngBounds([-90, -180], [90, 180]);
  const withinTile = (px: number): number => Math.min(Math.max(px, 0), TILE_PX);
  return {
    before(context) {
      // The library labels each canvas with its tile.
      const [x, y, zoom] = (context.canvas as HTMLCanvasElement & { key: string }).key.split(':').map(Number);
      const [from, to] = [area.getNorthWest(), area.getSouthEast()].map((corner) => {
        const point = L.CRS.EPSG3857.latLngToPoint(corner, zoom);
        return { x: withinTile(point.x - x * TILE_PX), y: withinTile(point.y - y * TILE_PX) };
      });
      context.fillStyle = color;
      context.fillRect(from.x, from.y, to.x - from.x, to.y - from.y);
    },
    draw() {},
  };
}

export function vectorLayer(library: Library, archive: PMTiles, header: Header, isDark: boolean): GridLayer {
  const { CenteredTextSymbolizer, GeomType, LineSymbolizer, PolygonSymbolizer } = library;
  const { minZoom, maxZoom } = header;
  const colors = isDark ? DARK : LIGHT;
  const rules = (layers: string[], symbolizer: PaintSymbolizer, filter: Filter) =>
    layers.map((dataLayer) => ({ dataLayer, symbolizer, filter }));
  const areas = (layers: string[], fill: string, has: (kind: string) => boolean = () => true) =>
    rules(
      layers,
      new PolygonSymbolizer({ fill }),
      (_, feature) => feature.geomType === GeomType.Polygon && has(kindOf(feature)),
    );
  const lines = (
    layers: string[],
    color: string,
    width: number,
    has: (kind: string) => boolean = () => true,
  ) =>
    rules(
      layers,
      new LineSymbolizer({ color, width }),
      (_, feature) => feature.geomType === GeomType.Line && has(kindOf(feature)),
    );
  const names = new CenteredTextSymbolizer({
    labelProps: ['name', 'name:latin'],
    font: 'italic 12px system-ui, sans-serif',
    fill: colors.text,
    stroke: colors.land,
    width: 2,
  });
  return library.leafletLayer({
    // By default, each zoom draws the tiles of the one before, which an archive's first zoom lacks.
    sources: { '': { url: archive, maxDataZoom: maxZoom, levelDiff: minZoom > 0 ? 0 : 1 } },
    paintRules: [
      ...rules(DRAWN_LAYERS, ground(library, header, colors.land), () => false).map((rule) => ({
        ...rule,
        minzoom: GROUND_ZOOM_MIN,
      })),
      ...areas(LAYERS.earth, colors.land),
      ...areas(LAYERS.cover, colors.green, (kind) => GREEN_KINDS.includes(kind)),
      ...areas(LAYERS.water, colors.water),
      ...lines(LAYERS.rivers, colors.water, 1.5),
      ...areas(LAYERS.buildings, colors.building),
      ...lines(LAYERS.roads, colors.road, 1, (kind) => kind !== 'ferry'),
      ...lines(LAYERS.roads, colors.majorRoad, 2, (kind) => MAJOR_ROAD_KINDS.includes(kind)),
      ...lines(LAYERS.borders, colors.text, 0.5),
    ],
    labelRules: LAYERS.places.map((dataLayer) => ({ dataLayer, symbolizer: names })),
  }) as unknown as GridLayer;
}
