// Country outlines from Natural Earth (public domain), in the TopoJSON of the `world-atlas` package. They lie below
// any tiles, so the map is never blank.

import type { Map as LeafletMap } from 'leaflet';
import type { GeometryCollection, Topology } from 'topojson-specification';
import type { Library } from '#lib/map/library.ts';

/** From this zoom on, the outlines are at 1:10 million. A wider view would contain too many of their points. */
const DETAILED_ZOOM_MIN = 5;
/** How far outlines are drawn beyond each edge, as a share of the view, so that a drag reveals them. */
const PADDING = 0.75;

/** A coast or a border. One that crosses the antimeridian continues in the next copy of the world. */
interface Ring {
  /** Each is a longitude and a latitude. */
  points: number[][];
  west: number;
  east: number;
  south: number;
  north: number;
}

const decoded = new Map<string, Ring[]>();

/** Changes the points in place, because there are half a million of them. */
function ringOf(points: number[][]): Ring {
  const ring: Ring = { points, west: Infinity, east: -Infinity, south: 90, north: -90 };
  const first = points[0][0];
  let previous = first;
  for (const point of points) {
    point[0] += Math.round((previous - point[0]) / 360) * 360;
    previous = point[0];
    ring.west = Math.min(ring.west, point[0]);
    ring.east = Math.max(ring.east, point[0]);
    ring.south = Math.min(ring.south, point[1]);
    ring.north = Math.max(ring.north, point[1]);
  }
  // Antarctica's coast circles the world, and is closed through the pole.
  if (Math.abs(previous - first) > 180) {
    points.push([previous, -90], [first, -90]);
    ring.south = -90;
  }
  return ring;
}

function ringsOf({ feature }: Library, atlas: string): Ring[] {
  if (!decoded.has(atlas)) {
    const topology: Topology<{ countries: GeometryCollection }> = JSON.parse(atlas);
    const rings = feature(topology, topology.objects.countries).features.flatMap(({ geometry }) => {
      if (geometry.type === 'MultiPolygon') return geometry.coordinates.flat();
      return geometry.type === 'Polygon' ? geometry.coordinates : [];
    });
    decoded.set(atlas, rings.map(ringOf));
  }
  return decoded.get(atlas)!;
}

/** Adds the outlines to a map. Leaflet is given only those near the view, in each copy of the world that it shows. */
export function addOutlines(library: Library, map: LeafletMap) {
  const { L } = library;
  map.createPane('outlines');
  const renderer = L.svg({ pane: 'outlines', padding: PADDING });
  const land = L.polygon([], { renderer, className: 'land', interactive: false }).addTo(map);
  let drawn = '';

  function update() {
    const isDetailed = map.getZoom() >= DETAILED_ZOOM_MIN;
    const rings = ringsOf(library, isDetailed ? library.detailedAtlas : library.coarseAtlas);
    const area = map.getBounds().pad(PADDING);
    const near: { index: number; copy: number }[] = [];
    for (const [index, { west, east, south, north }] of rings.entries()) {
      if (north < area.getSouth() || south > area.getNorth()) continue;
      const last = Math.floor((area.getEast() - west) / 360);
      for (let copy = Math.ceil((area.getWest() - east) / 360); copy <= last; copy++)
        near.push({ index, copy });
    }
    const wanted = JSON.stringify([isDetailed, near]);
    if (wanted === drawn) return;
    drawn = wanted;
    land.setLatLngs(
      near.map(({ index, copy }) =>
        rings[index].points.map(([longitude, latitude]) => L.latLng(latitude, longitude + copy * 360)),
      ),
    );
  }
  map.on('moveend', update);
  update();
}
