// Rates are differences of replicated counters, so every node shows the same ones.

import type { RowOf } from '#lib/api/routes.ts';
import { sumOf } from '#lib/text/units.ts';

export type FlowPoint = RowOf<'/flow'>['points'][number];
type Sample = { at: number; value: number };
export type Measure = (now: FlowPoint, before: FlowPoint) => number;

const STEP_MS = 5000;
/** Enough for the current rates. The charts get their history from the gateway. */
export const WINDOW_MS = 3 * STEP_MS;

/** Appends a point if a step has elapsed, and drops points that are outside the window. */
export function withPoint(points: FlowPoint[], point: FlowPoint): FlowPoint[] {
  const last = points.at(-1);
  if (last && (point.at - last.at < STEP_MS * 0.9 || point.head < last.head)) return points;
  return [...points.filter(({ at }) => at >= point.at - WINDOW_MS), point];
}

const perSecond = (count: number, now: FlowPoint, before: FlowPoint) =>
  (Math.max(0, count) * 1000) / (now.at - before.at);

export const changeRate: Measure = (now, before) => perSecond(now.head - before.head, now, before);

/** Measures the delivery rate of one sink, or of all sinks. Filtered and rejected events don't count. */
export function deliveryRate(sinkId?: string): Measure {
  const delivered = (now: FlowPoint['sinks'][string], before: typeof now) =>
    (now.delivered ?? 0) - (before.delivered ?? 0);
  return (now, before) =>
    sumOf(
      Object.keys(now.sinks).filter((id) => id in before.sinks && id === (sinkId ?? id)),
      (id) => perSecond(delivered(now.sinks[id], before.sinks[id]), now, before),
    );
}

/** Sums a measure over several organizations' histories, at the timestamps of the longest history. */
export function seriesOf(histories: FlowPoint[][], measure: Measure): Sample[] {
  const longest = histories.reduce((best, points) => (points.length > best.length ? points : best), []);
  return longest.slice(1).map(({ at }) => ({
    at,
    value: sumOf(histories, (points) => {
      const index = points.findLastIndex((point) => point.at <= at);
      return index > 0 ? measure(points[index], points[index - 1]) : 0;
    }),
  }));
}
