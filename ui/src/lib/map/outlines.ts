// Country outlines from Natural Earth (1:110 million, public domain), in the TopoJSON of the `world-atlas`
// package. They are part of the page, so the map works offline, and are decoded on first use.

import atlas from 'world-atlas/countries-110m.json?raw';
import { TILE_PX, project } from '$lib/map/projection';

/** The zoom at which the path's units are pixels. */
export const OUTLINE_ZOOM = 6;

type Pair = [number, number];
/** Indexes of arcs. A negative one is the complement of an arc that is traversed backward. */
type Ring = number[];

interface Topology {
  transform: { scale: Pair; translate: Pair };
  /** Each position is relative to the previous one. */
  arcs: Pair[][];
  objects: {
    countries: {
      geometries: ({ type: 'Polygon'; arcs: Ring[] } | { type: 'MultiPolygon'; arcs: Ring[][] })[];
    };
  };
}

let path: string | undefined;

function decode({ transform: { scale, translate }, arcs, objects }: Topology): string {
  const lines = arcs.map((arc) => {
    let [east, north] = [0, 0];
    return arc.map(([dx, dy]) =>
      project({
        longitude: (east += dx) * scale[0] + translate[0],
        latitude: (north += dy) * scale[1] + translate[1],
      }),
    );
  });
  const pixels = (value: number) => Math.round(value * TILE_PX * 2 ** OUTLINE_ZOOM);
  const outline = (ring: Ring) => {
    const points = ring.flatMap((arc) => (arc < 0 ? lines[~arc].toReversed() : lines[arc]));
    // A country that crosses the antimeridian continues in the next copy of the world.
    let previous = points[0].x;
    const steps = points.map(
      ({ x, y }) => `${pixels((previous = x + Math.round(previous - x)))} ${pixels(y)}`,
    );
    return `M${steps.join(' ')}Z`;
  };
  return objects.countries.geometries
    .flatMap((country) => (country.type === 'Polygon' ? country.arcs : country.arcs.flat()))
    .map(outline)
    .join('');
}

/** Returns all countries as an SVG path. */
export function outlines(): string {
  return (path ??= decode(JSON.parse(atlas)));
}
