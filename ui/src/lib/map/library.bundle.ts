// The entry point of `map.js`. It has only packages and no code of ours, so most releases leave it unchanged.

export { default as L } from 'leaflet';
export { default as styles } from 'leaflet/dist/leaflet.css?inline';
export { EtagMismatch, FetchSource, PMTiles, TileType } from 'pmtiles';
export {
  CenteredTextSymbolizer,
  GeomType,
  LineSymbolizer,
  PolygonSymbolizer,
  leafletLayer,
} from 'protomaps-leaflet';
export { feature } from 'topojson-client';
export { default as coarseAtlas } from 'world-atlas/countries-110m.json?raw';
export { default as detailedAtlas } from 'world-atlas/countries-10m.json?raw';
