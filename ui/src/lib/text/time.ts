// Times are displayed and entered in one time zone: the browser's, or UTC.

import { preferences } from '#lib/preferences.svelte.ts';
import { duration } from '#lib/text/units.ts';

// Both formats receive a date that is already converted to the display time zone.
const DAY = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', timeZone: 'UTC' });
const DAY_AND_YEAR = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeZone: 'UTC' });

const ENTERED_TIME = /^(\d{4}-\d\d-\d\d)(?:[ T]+(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?) *(Z|UTC|[+-]\d\d:\d\d)?)?$/;

const inUtc = () => preferences.zone.value === 'utc';
export const offsetMinutes = (at: number) => (inUtc() ? 0 : -new Date(at).getTimezoneOffset());

export function zoneName(at = Date.now()): string {
  const offset = offsetMinutes(at);
  if (offset === 0) return 'UTC';
  const minutes = Math.abs(offset) % 60;
  return `UTC${offset > 0 ? '+' : '−'}${Math.floor(Math.abs(offset) / 60)}${minutes ? `:${minutes}` : ''}`;
}

/** Returns ISO 8601 in UTC, or the raw number if the time is out of range. */
export function isoTime(at: number): string {
  return new Date(at).toJSON() ?? String(at);
}

/** Returns a time as it is entered, such as `2026-03-01 14:30:00`. */
export function toTimeInput(at: number): string {
  return isoTime(at + offsetMinutes(at) * 60_000)
    .slice(0, 19)
    .replace('T', ' ');
}

/** Returns a time with the offset of the display time zone, such as `2026-03-01 14:30:00+01:00`. */
export function zonedTime(at: number): string {
  const offset = offsetMinutes(at);
  const clock = isoTime(at + offset * 60_000)
    .replace('T', ' ')
    .replace(/(\.000)?Z$/, '');
  if (offset === 0) return `${clock}Z`;
  return `${clock}${offset > 0 ? '+' : '-'}${isoTime(Math.abs(offset) * 60_000).slice(11, 16)}`;
}

/**
 * Parses a date, a date with a 24-hour time, or a time of today. Without an offset, it is in the display time zone.
 * Returns NaN for anything else.
 */
export function fromTimeInput(text: string, now = Date.now()): number {
  const trimmed = text.trim().toUpperCase().replaceAll('/', '-');
  const dated = /^\d\d?:/.test(trimmed) ? `${toTimeInput(now).slice(0, 10)} ${trimmed}` : trimmed;
  const parts = ENTERED_TIME.exec(dated);
  if (!parts) return NaN;
  const [, day, clock = '00:00', zone = inUtc() ? 'Z' : ''] = parts;
  // `Date` would turn February 30 into a day in March.
  if (!isoTime(Date.parse(day)).startsWith(day)) return NaN;
  return Date.parse(`${day}T${clock.replace(/^\d:/, '0$&')}${zone.replace('UTC', 'Z')}`);
}

/** Returns the time of day, plus the date if it isn't today, and the year if it isn't the current year. */
export function clockTime(at: number, now = Date.now()): string {
  const [day, time] = toTimeInput(at).split(' ');
  if (!/^\d{4}-/.test(day)) return isoTime(at);
  const today = toTimeInput(now);
  if (today.startsWith(day)) return time;
  const format = today.startsWith(day.slice(0, 4)) ? DAY : DAY_AND_YEAR;
  return `${format.format(new Date(day))}, ${time.slice(0, 5)}`;
}

export function dayName(at: number): string {
  return DAY.format(at + offsetMinutes(at) * 60_000);
}

export function relativeTime(at: number, now: number): string {
  if (Math.abs(now - at) < 2000) return 'just now';
  return at < now ? `${duration(now - at)} ago` : `in ${duration(at - now)}`;
}
