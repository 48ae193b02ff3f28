// A layer of image tiles. If a tile doesn't exist, the nearest one of a lower zoom is enlarged. Leaflet's own
// `maxNativeZoom` isn't enough, because a server doesn't tell its last zoom, and that may differ by region.

import type { Coords, DoneCallback, GridLayer } from 'leaflet';
import type { Library } from '#lib/map/library.ts';

const TILE_PX = 256;

type TileImage = HTMLImageElement | ImageBitmap;
/** Returns nothing if the tile doesn't exist. */
type Load = (tile: { z: number; x: number; y: number }) => Promise<TileImage | undefined>;

export function rasterLayer({ L }: Library, load: Load, { lastZoom = Infinity }): GridLayer {
  // The tiles of a view share their ancestors.
  const inFlight = new Map<string, ReturnType<Load>>();
  function loadOnce(z: number, x: number, y: number) {
    const key = `${z}/${x}/${y}`;
    if (!inFlight.has(key))
      inFlight.set(
        key,
        load({ z, x, y }).finally(() => inFlight.delete(key)),
      );
    return inFlight.get(key);
  }

  async function draw(canvas: HTMLCanvasElement, { z, x, y }: Coords) {
    for (let zoom = Math.min(z, lastZoom); zoom >= 0; zoom--) {
      const parts = 2 ** (z - zoom);
      const image = await loadOnce(zoom, Math.floor(x / parts), Math.floor(y / parts));
      // Leaflet removes the tiles that have left the view.
      if (!canvas.isConnected) return;
      if (!image) continue;
      const size = canvas.width;
      const context = canvas.getContext('2d');
      return context?.drawImage(image, -(x % parts) * size, -(y % parts) * size, parts * size, parts * size);
    }
    throw new Error('no zoom has a tile here');
  }

  class RasterLayer extends L.GridLayer {
    createTile(coords: Coords, done: DoneCallback) {
      const size = Math.round(TILE_PX * devicePixelRatio);
      const canvas = Object.assign(document.createElement('canvas'), { width: size, height: size });
      draw(canvas, coords).then(
        () => canvas.isConnected && done(undefined, canvas),
        (error) => done(error, canvas),
      );
      return canvas;
    }
  }
  return new RasterLayer({ className: 'raster' });
}
