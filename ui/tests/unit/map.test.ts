import { expect, test } from 'vitest';
import { CLUSTER_RADIUS_PX, clustersOf, placeLabels } from '$lib/map/clusters';
import { outlines } from '$lib/map/outlines';
import { type Point, TILE_PX, ZOOM_MAX, fit, gridOf, offsetIn, project, tilesOf } from '$lib/map/projection';
import { unitsOf } from '$lib/map/units';

test('10,000 points are each in exactly one cluster, and no clusters overlap', () => {
  const points = Array.from({ length: 10_000 }, (_, index) =>
    project({ latitude: 48 + 30 * Math.sin(index * 1.7) ** 3, longitude: 170 * Math.sin(index) }),
  );
  for (const zoom of [0, 2, 4, ZOOM_MAX]) {
    const clusters = clustersOf(points, zoom);
    const pixels = (one: Point, other: Point) =>
      Math.hypot(one.x - other.x, one.y - other.y) * TILE_PX * 2 ** zoom;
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

test('a unit is silent if its key or label names a silent device, and not if its sender is one', () => {
  const position = { latitude: 48, longitude: 11 };
  const versions = [
    { doc_id: 'units:scout', content: {}, position },
    { doc_id: 'units:7', content: { callsign: 'scout' }, position },
    { doc_id: 'units:scout-2', content: {}, position, received_from: 'scout' },
    { doc_id: 'notes:scout', content: {} },
  ].map((version) => ({ ...version, last_modified: 1 }));
  expect(unitsOf(versions, new Set(['scout'])).map(({ isSilent }) => isSilent)).toEqual([true, true, false]);
});

test('a label is omitted if it would cover a marker or an earlier label', () => {
  const box = (left: number) => ({ left, right: left + 10, top: 0, bottom: 10 });
  expect(placeLabels([0, 5, 10, 35].map(box), [box(30)])).toEqual([true, false, true, false]);
});

test('a fitted view shows all points, also across the antimeridian', () => {
  for (const [longitudes, zoom] of [
    [[11, 11.9], 9],
    [[179.5, -179.6], 9],
    [[-120, 0, 110], 1],
    [[5, 5], 15],
  ] as const) {
    const points = longitudes.map((longitude) => project({ latitude: 48, longitude }));
    const view = fit(points, 600, 400);
    expect(view.zoom).toBe(zoom);
    for (const point of points) expect(Math.abs(offsetIn(view, point).x)).toBeLessThan(300);
  }
});

test('tiles and grid lines are where the coordinates are', () => {
  const berlin = { ...project({ latitude: 52.52, longitude: 13.4 }), zoom: 10 };
  expect(tilesOf(berlin, 1, 1).map(({ values }) => values)).toEqual([{ z: 10, x: 550, y: 335 }]);
  const wrapped = tilesOf({ x: 0, y: 0.25, zoom: 1 }, 100, 100);
  expect(wrapped.map(({ values }) => values.x)).toEqual([1, 0]);
  const { meridians, parallels } = gridOf(berlin, 400, 400);
  expect([...meridians, ...parallels].map(({ text }) => text).join(' ')).toBe(
    '13.2°E 13.4°E 13.6°E 52.4°N 52.6°N',
  );
  expect(meridians[1].at).toBeCloseTo(0);
  expect(outlines()).toMatch(/^(M[-\d ]+Z){250,}$/);
});
