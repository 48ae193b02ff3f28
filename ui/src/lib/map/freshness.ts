// Whether the positions on the map may be called live.

import type { Tone } from '#lib/components/tone.ts';
import { duration } from '#lib/text/units.ts';

/** Positions that were requested longer ago than this aren't live. */
export const LIVE_MS_MAX = 15_000;

export type Freshness = { tone: Tone; text: string };

/** `requestedAt` is undefined while the positions on the map are those of another query or time. */
export function freshnessOf(
  requestedAt: number | undefined,
  connection: { now: number; paused: boolean; uncertain: boolean },
): Freshness {
  if (requestedAt === undefined) return { tone: 'off', text: 'loading' };
  // The page's clock stops during a pause.
  if (connection.paused) return { tone: 'off', text: 'paused' };
  const ageMs = connection.now - requestedAt;
  if (ageMs > LIVE_MS_MAX) return { tone: 'warn', text: `${duration(ageMs)} old` };
  return connection.uncertain ? { tone: 'warn', text: 'unconfirmed' } : { tone: 'well', text: 'live' };
}
