import { expect, test } from 'vitest';
import { coordinatesOf } from '$lib/map/coordinates';
import { outlines } from '$lib/map/outlines';
import { fit, gridOf, offsetIn, project, tilesOf } from '$lib/map/projection';

test('coordinates are found under their usual names', () => {
  for (const content of [
    { lat: 48.5, lon: -11 },
    { Latitude: '48.5', Longitude: ' -11' },
    { centerLat: 48.5, centerLng: -11, home_lat: 1 },
    { base_lat: 1, base_lon: 2, lat_deg: 48.5, lon_deg: -11 },
    { home: { lat: 1, lon: 2 }, position: { latitude: 48.5, longitude: -11, altitude: 3 } },
    { state: { geometry: { type: 'Point', coordinates: [-11, 48.5] } } },
  ])
    expect(coordinatesOf(content), JSON.stringify(content)).toEqual({ latitude: 48.5, longitude: -11 });
  for (const content of [
    null,
    { lat: 91, lon: 0 },
    { lat: 485_000_000, lon: 110_000_000 },
    { lat: '', lon: null },
    { flat: 1, along: 2 },
    { from_lat: 1, to_lon: 2 },
    { waypoints: [{ lat: 1, lon: 2 }] },
  ])
    expect(coordinatesOf(content), JSON.stringify(content)).toBeUndefined();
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
