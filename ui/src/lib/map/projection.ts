// Web Mercator, as tile servers use it. The world is the unit square, and it repeats horizontally.

export const TILE_PX = 256;
export const ZOOM_MAX = 18;
/** The closest zoom that fitting chooses, so that a single marker has surroundings. */
const FIT_ZOOM_MAX = 15;
const FIT_SINGLE_ZOOM = 5;
const FIT_MARGIN_PX = 48;
const LATITUDE_MAX = 85.051129;

/** WGS 84, in degrees. */
export interface Coordinates {
  latitude: number;
  longitude: number;
}

export interface Point {
  x: number;
  y: number;
}

/** A center, and a zoom at which the world is `TILE_PX * 2 ** zoom` pixels wide. */
export interface View extends Point {
  zoom: number;
}

export function project({ latitude, longitude }: Coordinates): Point {
  const radians = (Math.min(Math.max(latitude, -LATITUDE_MAX), LATITUDE_MAX) * Math.PI) / 180;
  return { x: longitude / 360 + 0.5, y: 0.5 - Math.asinh(Math.tan(radians)) / (2 * Math.PI) };
}

export function unproject({ x, y }: Point): Coordinates {
  const latitude = (Math.atan(Math.sinh((0.5 - y) * 2 * Math.PI)) * 180) / Math.PI;
  return { latitude, longitude: (x - 0.5) * 360 };
}

/** Returns a point's offset from the center in pixels, in the nearest copy of the world. */
export function offsetIn(view: View, { x, y }: Point): Point {
  const scale = TILE_PX * 2 ** view.zoom;
  return { x: (x - view.x - Math.round(x - view.x)) * scale, y: (y - view.y) * scale };
}

/** Returns the closest view that shows all points, also if they straddle the antimeridian. */
export function fit(points: Point[], width: number, height: number, zoomStep = 1): View {
  if (points.length === 0) return { x: 0.5, y: 0.4, zoom: 1 };
  const xs = points.map(({ x }) => x).sort((a, b) => a - b);
  const ys = points.map(({ y }) => y);
  const gaps = xs.map((x, index) => x - (index ? xs[index - 1] : xs.at(-1)! - 1));
  const gap = Math.max(...gaps);
  const [top, bottom, wide] = [Math.min(...ys), Math.max(...ys), Math.max(1 - gap, 0)];
  const room = (pixels: number) => Math.max(pixels - 2 * FIT_MARGIN_PX, 1) / TILE_PX;
  const exact = Math.log2(Math.min(room(width) / wide, room(height) / (bottom - top)));
  const closest = Math.floor(exact / zoomStep) * zoomStep;
  const zoom = points.length === 1 ? FIT_SINGLE_ZOOM : Math.min(Math.max(closest, 0), FIT_ZOOM_MAX);
  return { x: (xs[gaps.indexOf(gap)] + wide / 2) % 1, y: (top + bottom) / 2, zoom };
}

/** Returns the tiles that cover a view, each with the offset of its corner from the center. */
export function tilesOf({ x, y, zoom }: View, width: number, height: number) {
  const count = 2 ** zoom;
  const around = (center: number, pixels: number) => {
    const [first, last] = [-1, 1].map((side) => Math.floor(center * count + (side * pixels) / 2 / TILE_PX));
    return Array.from({ length: last - first + 1 }, (_, index) => first + index);
  };
  const rows = around(y, height).filter((row) => row >= 0 && row < count);
  return around(x, width).flatMap((column) =>
    rows.map((row) => ({
      key: `${zoom}/${column}/${row}`,
      values: { z: zoom, x: ((column % count) + count) % count, y: row },
      left: (column - x * count) * TILE_PX,
      top: (row - y * count) * TILE_PX,
    })),
  );
}

/** Returns the parallels and meridians of a view, at a round spacing of at least 110 pixels. */
export function gridOf(view: View, width: number, height: number) {
  const scale = TILE_PX * 2 ** view.zoom;
  const least = (110 / scale) * 360;
  const unit = 10 ** Math.floor(Math.log10(least));
  const step =
    least > 10
      ? [30, 60, 180].find((one) => one >= least)!
      : [2, 5, 10].find((one) => one * unit >= least)! * unit;
  const corner = (side: number) =>
    unproject({ x: view.x + (side * width) / 2 / scale, y: view.y - (side * height) / 2 / scale });
  const [low, high] = [corner(-1), corner(1)];
  const between = (from: number, to: number) =>
    Array.from(
      { length: Math.max(Math.floor(to / step) - Math.ceil(from / step) + 1, 0) },
      (_, index) => (Math.ceil(from / step) + index) * step,
    );
  const label = (value: number, positive: string, negative: string) => {
    const size = Number(Math.abs(value).toFixed(6));
    return `${size}°${size % 180 ? (value > 0 ? positive : negative) : ''}`;
  };
  return {
    parallels: between(low.latitude, high.latitude).map((latitude) => ({
      at: (project({ latitude, longitude: 0 }).y - view.y) * scale,
      text: label(latitude, 'N', 'S'),
    })),
    meridians: between(low.longitude, high.longitude).map((longitude) => ({
      at: (longitude / 360 + 0.5 - view.x) * scale,
      text: label(longitude - 360 * Math.round(longitude / 360), 'E', 'W'),
    })),
  };
}
