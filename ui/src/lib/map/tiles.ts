// Where the map's tiles come from. It is a setting of the node, which sends it with the page, like the policy that
// allows a tile server.

import type { GridLayer } from 'leaflet';
import type { Source } from 'pmtiles';
import { delay, retryDelayMs } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { BACKGROUND, request } from '#lib/api/request.ts';
import type { Library } from '#lib/map/library.ts';
import { rasterLayer } from '#lib/map/rasterTiles.ts';
import { DRAWN_LAYERS, vectorLayer } from '#lib/map/vectorTiles.ts';
import { requestUrl } from '#lib/root.ts';

/** Another node may serve a read of the archive that failed. */
const READ_TRIES_MAX = 3;

export interface TileSetting {
  /** A server's URL with `{z}`, `{x}` and `{y}`. Without it, the tiles are in the gateway's archive. */
  template?: string;
  credit: string;
}

export interface Tiles {
  credit: string;
  createLayer(isDark: boolean): GridLayer;
}

/** Receives the sentence that explains missing tiles, or an empty one when they load again. */
type Report = (warning: string) => void;

interface Metadata {
  attribution?: unknown;
  vector_layers?: { id: string }[];
}

export async function readTileSetting(): Promise<TileSetting | undefined> {
  let response: Response | undefined;
  for (let tries = 1; !response?.ok; tries++) {
    if (tries > 1) await delay(retryDelayMs(tries));
    response = await request('/_/', { method: 'HEAD' }).catch(() => undefined);
  }
  const { headers } = response;
  const header = (name: string) => decodeURIComponent(headers.get(name) ?? '');
  const credit = header('x-peat-tile-credit');
  if (header('x-peat-tile-archive')) return { credit };
  const template = header('x-peat-tile-url');
  return template ? { template, credit } : undefined;
}

/** Returns nothing, after a report, if the tiles can't be drawn. */
export async function openTiles(library: Library, setting: TileSetting, report: Report) {
  if (setting.template) return serverTiles(library, setting.template, setting.credit, report);
  return archiveTiles(library, setting.credit, report).catch(() => {
    report('Failed to read the tile archive in PEAT_UI_TILE_URL.');
    return undefined;
  });
}

function serverTiles(library: Library, template: string, credit: string, report: Report): Tiles {
  // A page can't tell a missing image from a failure of its server.
  function load(values: Record<string, number>) {
    const image = Object.assign(new Image(), { referrerPolicy: 'origin' });
    return new Promise<HTMLImageElement | undefined>((resolve) => {
      image.onload = () => resolve(image);
      image.onerror = () => resolve(undefined);
      image.src = template.replace(/\{([zxy])\}/g, (_, name) => String(values[name]));
    });
  }
  function createLayer() {
    let hasLoaded = false;
    return rasterLayer(library, load, {})
      .on('loading', () => (hasLoaded = false))
      .on('tileload', () => (hasLoaded = true))
      .on('load', () => report(hasLoaded ? '' : 'Tiles failed to load from the server in PEAT_UI_TILE_URL.'));
  }
  return { credit, createLayer };
}

function archiveSource({ EtagMismatch, FetchSource }: Library, report: Report): Source {
  const source = new FetchSource(requestUrl('/map/tiles'), new Headers({ [BACKGROUND]: '1' }));
  return {
    getKey: () => source.getKey(),
    async getBytes(offset, length, signal, etag) {
      for (let tries = 1; ; tries++) {
        try {
          await connection.signedIn();
          return await source.getBytes(offset, length, signal, etag);
        } catch (error) {
          // If the file was replaced, the library reads its new index.
          if (signal?.aborted || error instanceof EtagMismatch) throw error;
          if (tries === READ_TRIES_MAX) {
            report('Tiles failed to load from the archive in PEAT_UI_TILE_URL.');
            throw error;
          }
          await delay(retryDelayMs(tries));
        }
      }
    },
  };
}

async function archiveTiles(
  library: Library,
  givenCredit: string,
  report: Report,
): Promise<Tiles | undefined> {
  const archive = new library.PMTiles(archiveSource(library, report));
  const header = await archive.getHeader();
  const { tileType, minZoom, maxZoom } = header;
  const { attribution, vector_layers } = ((await archive.getMetadata()) ?? {}) as Metadata;
  const credit = givenCredit || (typeof attribution === 'string' ? plainText(attribution) : '');
  if (tileType !== library.TileType.Mvt) {
    report('');
    const load = async ({ z, x, y }: Record<string, number>) => {
      const tile = z >= minZoom ? await archive.getZxy(z, x, y) : undefined;
      return tile && createImageBitmap(new Blob([tile.data]));
    };
    return { credit, createLayer: () => rasterLayer(library, load, { lastZoom: maxZoom }) };
  }
  if (vector_layers && !vector_layers.some(({ id }) => DRAWN_LAYERS.includes(id))) {
    report('The tile archive has no layers of the Protomaps, OpenMapTiles or Shortbread schema.');
    return undefined;
  }
  report('');
  return { credit, createLayer: (isDark) => vectorLayer(library, archive, header, isDark) };
}

/** An archive's attribution is HTML, which the page shows as text. */
function plainText(html: string): string {
  return html
    .replace(/<[^>]*>/g, '')
    .replaceAll('&copy;', '©')
    .replaceAll('&nbsp;', ' ')
    .replaceAll('&amp;', '&');
}
