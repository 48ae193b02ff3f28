import { expect, test } from 'vitest';
import { Resource } from '#lib/api/cache.ts';
import { WINDOW_MS, changeRate, seriesOf, withPoint } from '#lib/api/series.ts';
import { axisStart, axisTop, runsOf, timeTicks } from '#lib/components/axes.ts';
import { holdOrder } from '#lib/components/order.ts';
import { mergeValues } from '#lib/forms/merge.ts';

const point = (at: number, head: number) => ({ at, head, sinks: {} });

test('an older response does not replace a newer one', () => {
  const resource = new Resource('/orgs');
  resource.accept({ value: 'new', index: 8 });
  resource.accept({ value: 'old', index: 7 });
  expect(resource.data).toBe('new');
});

test('the history keeps one point per step, is monotonic, and is bounded', () => {
  const history = [point(0, 0), point(1000, 5), point(5000, 50), point(10_000, 40)].reduce(withPoint, []);
  expect(seriesOf([history, history, []], changeRate)).toEqual([{ at: 5000, value: 20 }]);
  expect(withPoint(history, point(WINDOW_MS + 1, 60)).map(({ head }) => head)).toEqual([50, 60]);
});

test('a frozen table keeps its order and only appends rows', () => {
  expect(holdOrder([1, 2, 3], [9, 3, 1, 4])).toEqual([1, 3, 4]);
});

test('only fields that both sides changed to different values conflict', () => {
  const merged = mergeValues(
    { a: '0', b: '0', c: '0', d: '0' },
    { a: '1', b: '0', c: '1', d: '1' },
    { a: '0', b: '2', c: '2', d: '1' },
  );
  expect(merged).toMatchObject({ values: { a: '1', b: '2', c: '2', d: '1' }, conflicts: ['c'] });
});

test('axes have round labels, and no line crosses a time without data', () => {
  expect([0, 0.4, 3, 10, 11, 585, 1001].map(axisTop)).toEqual([2, 2, 4, 10, 20, 600, 2000]);
  const hour = 3_600_000;
  expect(timeTicks(hour, 25 * hour, 2 * hour).map((at) => at / hour)).toEqual([4, 10, 16, 22]);
  const starts = [0, 23 * hour, 25 * hour - 1, undefined].map((at) => axisStart(at, 25 * hour, 24 * hour));
  expect(starts).toEqual([hour, 23 * hour, 25 * hour - 20_000, hour]);
  const samples = [0, 5, 15].map((at) => ({ at, value: 1 }));
  expect(runsOf(samples, 5).map(({ length }) => length)).toEqual([2, 1]);
});
