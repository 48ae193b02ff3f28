import { connection } from '#lib/api/connection.svelte.ts';

/** The severity of a status. Each tone has a shape as well as a color. */
export type Tone = 'well' | 'off' | 'warn' | 'bad';

/** Returns a value that describes the present, or nothing while the data may be outdated. */
export function ifCurrent<T>(value: T): T | undefined {
  return connection.uncertain ? undefined : value;
}

/** Replaces a healthy or idle state with "unknown" while the data may be outdated. Known problems stay. */
export function orUnknown(state: { tone: Tone; text: string }): { tone: Tone; text: string } {
  return connection.uncertain && ['well', 'off'].includes(state.tone)
    ? { tone: 'off', text: 'unknown' }
    : state;
}
