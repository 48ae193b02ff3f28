import { expect, test } from 'vitest';
import { CLUSTER_RADIUS_PX, clustersOf, placeLabels } from '#lib/map/clusters.ts';
import { unitsOf } from '#lib/map/units.ts';
import { type Point, ZOOM_MAX, extentOf, formatView, parseView } from '#lib/map/view.ts';

test('10,000 points are each in exactly one cluster, and no clusters overlap', () => {
  const points = Array.from({ length: 10_000 }, (_, index) => ({
    x: 128 + 120 * Math.sin(index),
    y: 80 + 40 * Math.sin(index * 1.7) ** 3,
  }));
  for (const zoom of [0, 2, 4, ZOOM_MAX]) {
    const clusters = clustersOf(points, zoom);
    const pixels = (one: Point, other: Point) => Math.hypot(one.x - other.x, one.y - other.y) * 2 ** zoom;
    const members = clusters.flatMap((cluster) => cluster.members);
    expect([members.length, new Set(members).size]).toEqual([10_000, 10_000]);
    expect(
      clusters.every((one) => one.members.every((point) => pixels(one, point) <= CLUSTER_RADIUS_PX)),
    ).toBe(true);
    if (zoom === ZOOM_MAX) expect(clusters).toHaveLength(10_000);
    else
      expect(
        clusters.some((one) =>
          clusters.some((other) => one !== other && pixels(one, other) < CLUSTER_RADIUS_PX),
        ),
      ).toBe(false);
  }
  expect(clustersOf(Array(10_000).fill(points[0]), ZOOM_MAX)).toHaveLength(1);
});

test('a unit has the state of the device that the gateway assigns its document to, whatever its name', () => {
  const position = { latitude: 48, longitude: 11 };
  const versions = [
    { doc_id: 'units:scout', content: {}, position },
    { doc_id: 'units:7', content: { callsign: 'scout' }, position },
    { doc_id: 'units:scout-2', content: {}, position, received_from: 'scout' },
    { doc_id: 'notes:scout', content: {} },
  ].map((version) => ({ ...version, last_modified: 1 }));
  const unit = { doc_id: 'units:7', last_modified: 1, values: {}, documents: ['units:7'] };
  const states = unitsOf(versions, undefined, [{ state: 'silent', unit }]).map(({ state }) => state);
  expect(states).toEqual([undefined, 'silent', undefined]);
});

test('a label is omitted if it would cover a marker or an earlier label', () => {
  const box = (left: number) => ({ left, right: left + 10, top: 0, bottom: 10 });
  expect(placeLabels([0, 5, 10, 35].map(box), [box(30)])).toEqual([true, false, true, false]);
});

test('the extent of positions is the narrowest, also across the antimeridian', () => {
  for (const [longitudes, west, east] of [
    [[12, 11], 11, 12],
    [[179.5, -179.5], 179.5, 180.5],
    [[-110, 0, 110], -110, 110],
    [[5, 5], 5, 5],
  ] as const) {
    const positions = longitudes.map((longitude) => ({ latitude: 48, longitude }));
    expect(extentOf(positions)).toEqual({ west, east, south: 48, north: 48 });
  }
});

test('a view survives its URL, and an invalid one is ignored', () => {
  const view = { latitude: -16.5, longitude: 0.000001, zoom: 7.25 };
  expect(parseView(formatView(view))).toEqual(view);
  expect(parseView('1,2,99')?.zoom).toBe(ZOOM_MAX);
  for (const text of ['', '1,2', ',,', '91,0,3', '0,181,3', '0,0,-1', '0,0,Infinity', '1,2,3,4'])
    expect(parseView(text), text).toBeUndefined();
});
