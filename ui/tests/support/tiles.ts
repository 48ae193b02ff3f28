// Writes tiny tile archives, following the PMTiles 3 and Mapbox Vector Tile 2.1 specifications.

import { gzipSync } from 'node:zlib';
import { TileType, zxyToTileId } from 'pmtiles';

const HEADER_BYTES = 127;
const GZIP = 2;
/** The width of a vector tile in its own units. */
const EXTENT = 4096;

export interface Tile {
  z: number;
  x: number;
  y: number;
  bytes: Buffer;
}

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
}

/** Returns an archive with one tile. `bounds` are its west, south, east and north, in degrees. */
export function archiveOf(
  type: TileType,
  { z, x, y, bytes }: Tile,
  metadata: object,
  bounds: number[] = [],
): Buffer {
  const tile = gzipSync(bytes);
  // The number of entries, and then the entry's ID, run length, length and offset plus one.
  const directory = Buffer.from([1, zxyToTileId(z, x, y), 1, tile.length, 1].flatMap(varint));
  const sections = [gzipSync(directory), gzipSync(JSON.stringify(metadata)), Buffer.alloc(0), tile];
  const header = Buffer.alloc(HEADER_BYTES);
  header.write('PMTiles\x03');
  let offset = HEADER_BYTES;
  for (const [index, { length }] of sections.entries()) {
    header.writeBigUInt64LE(BigInt(offset), 8 + index * 16);
    header.writeBigUInt64LE(BigInt(length), 16 + index * 16);
    offset += length;
  }
  header.set([GZIP, GZIP, type, z, z], 97);
  for (const [index, degrees] of bounds.entries()) header.writeInt32LE(degrees * 1e7, 102 + index * 4);
  return Buffer.concat([header, ...sections]);
}

/** Returns a vector tile with one layer, whose polygon covers the tile's western half. */
export function westernHalf(layer: string): Buffer {
  const field = (number: number, bytes: number[]) => [number * 8 + 2, ...varint(bytes.length), ...bytes];
  const [moveTo, threeLinesTo, closePath] = [9, 26, 15];
  // Distances are zigzag-encoded: n becomes 2n, and -n becomes 2n - 1.
  const geometry = [moveTo, 0, 0, threeLinesTo, EXTENT, 0, 0, 2 * EXTENT, EXTENT - 1, 0, closePath];
  const isPolygon = [3 * 8, 3];
  const feature = [...isPolygon, ...field(4, geometry.flatMap(varint))];
  const versionAndExtent = [15 * 8, 2, 5 * 8, ...varint(EXTENT)];
  return Buffer.from(
    field(3, [...field(1, [...Buffer.from(layer)]), ...field(2, feature), ...versionAndExtent]),
  );
}
