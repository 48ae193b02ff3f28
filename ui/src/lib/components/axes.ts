// Tick marks and line segments for charts.

/** One interval of a chart. A flagged interval is shaded. */
export type Sample = { at: number; value: number; flagged?: boolean };

const MINUTE_MS = 60_000;
const TIME_STEPS_MINUTES = [1 / 6, 1 / 2, 1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720];
const DAY_STEPS_MINUTES = [1440, 2880];
const TIME_TICKS_MAX = 4;
const SPAN_MS_MIN = 20_000;

/** Returns whether an axis is marked with days instead of times of day. */
export function spansDays(from: number, until: number): boolean {
  return until - from > 2880 * MINUTE_MS;
}

/** Returns whether an axis is so short that its marks need seconds. */
export function spansSeconds(from: number, until: number): boolean {
  return until - from <= 2 * MINUTE_MS;
}

/** Returns the start of a time axis that fits the data: the first sample, within the range. */
export function axisStart(first: number | undefined, until: number, rangeMs: number): number {
  return Math.max(until - rangeMs, Math.min(first ?? 0, until - SPAN_MS_MIN));
}

/** Returns the top of the value axis: the least round number that covers the peak and whose half is whole. */
export function axisTop(peak: number): number {
  const magnitude = 10 ** Math.max(0, Math.floor(Math.log10(peak)));
  return [magnitude > 1 ? 1 : 2, 2, 4, 6, 8, 10].map((step) => step * magnitude).find((top) => top >= peak)!;
}

/** Returns round times between two times, in a time zone that is `offsetMs` ahead of UTC. */
export function timeTicks(from: number, until: number, offsetMs: number): number[] {
  const steps = spansDays(from, until) ? DAY_STEPS_MINUTES : TIME_STEPS_MINUTES;
  const minutes = steps.find((step) => (until - from) / (step * MINUTE_MS) <= TIME_TICKS_MAX);
  const step = (minutes ?? steps[steps.length - 1]) * MINUTE_MS;
  const first = Math.ceil((from + offsetMs) / step) * step - offsetMs;
  return Array.from({ length: Math.floor((until - first) / step) + 1 }, (_, index) => first + index * step);
}

/** Splits samples into runs without gaps, so that no line crosses a time without data. */
export function runsOf(samples: Sample[], stepMs: number): Sample[][] {
  const runs: Sample[][] = [];
  for (const [index, sample] of samples.entries()) {
    if (index === 0 || sample.at - samples[index - 1].at > stepMs) runs.push([]);
    runs.at(-1)?.push(sample);
  }
  return runs;
}
