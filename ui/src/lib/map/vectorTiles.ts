// A plain style for vector tiles: water, woods, buildings, roads, borders and the names of places. It covers the three
// common schemas, whose layers are listed in this order: Protomaps, OpenMapTiles, Shortbread.

import type { GridLayer } from 'leaflet';
import type { PMTiles } from 'pmtiles';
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

export function vectorLayer(
  library: Library,
  archive: PMTiles,
  lastZoom: number,
  isDark: boolean,
): GridLayer {
  const { CenteredTextSymbolizer, GeomType, LineSymbolizer, PolygonSymbolizer } = library;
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
  // Unlike the layer's `backgroundColor`, this leaves the outlines visible where the archive has no tile.
  const ground: PaintSymbolizer = {
    before(context) {
      context.fillStyle = colors.land;
      context.fillRect(
        0,
        0,
        context.canvas.width / devicePixelRatio,
        context.canvas.height / devicePixelRatio,
      );
    },
    draw() {},
  };
  const names = new CenteredTextSymbolizer({
    labelProps: ['name', 'name:latin'],
    font: 'italic 12px system-ui, sans-serif',
    fill: colors.text,
    stroke: colors.land,
    width: 2,
  });
  return library.leafletLayer({
    url: archive,
    maxDataZoom: lastZoom,
    paintRules: [
      ...rules(DRAWN_LAYERS, ground, () => false),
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
