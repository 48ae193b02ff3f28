// What part of the world a map shows. Points are in Leaflet's pixels at zoom 0, and the world repeats horizontally.

export const WORLD_PX = 256;
export const ZOOM_MAX = 19;

/** WGS 84, in degrees. */
export interface Coordinates {
  latitude: number;
  longitude: number;
}

export interface Point {
  x: number;
  y: number;
}

/** A center, and a zoom at which the world is `WORLD_PX * 2 ** zoom` pixels wide. */
export interface View extends Point {
  zoom: number;
}

/** A view as the `view` parameter has it: `latitude,longitude,zoom`. */
export interface SavedView extends Coordinates {
  zoom: number;
}

export function formatView({ latitude, longitude, zoom }: SavedView): string {
  return [latitude, longitude, zoom].map((value) => Number(value.toFixed(6))).join();
}

export function parseView(text: string): SavedView | undefined {
  if (!/^(-?\d+(\.\d+)?,){2}\d+(\.\d+)?$/.test(text)) return undefined;
  const [latitude, longitude, zoom] = text.split(',').map(Number);
  const isValid = Math.abs(latitude) <= 90 && Math.abs(longitude) <= 180;
  return isValid ? { latitude, longitude, zoom: Math.min(zoom, ZOOM_MAX) } : undefined;
}

/** Returns a point's offset from the center in pixels, in the nearest copy of the world. */
export function offsetIn(view: View, { x, y }: Point): Point {
  const scale = 2 ** view.zoom;
  const east = x - view.x;
  return { x: (east - Math.round(east / WORLD_PX) * WORLD_PX) * scale, y: (y - view.y) * scale };
}

/** Returns the narrowest box around some positions. If it crosses the antimeridian, `east` exceeds 180. */
export function extentOf(positions: Coordinates[]) {
  const ascending = (a: number, b: number) => a - b;
  const longitudes = positions.map(({ longitude }) => longitude).sort(ascending);
  const latitudes = positions.map(({ latitude }) => latitude).sort(ascending);
  const gaps = longitudes.map(
    (one, index) => one - (index ? longitudes[index - 1] : longitudes.at(-1)! - 360),
  );
  const widest = gaps.reduce((best, gap, index) => (gap > gaps[best] ? index : best), 0);
  const west = longitudes[widest];
  return { west, east: west + 360 - gaps[widest], south: latitudes[0], north: latitudes.at(-1)! };
}
