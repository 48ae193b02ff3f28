// The API reads a time without an offset as UTC, while a page shows its times in the display time zone.

import { fromTimeInput, isoTime } from '#lib/text/time.ts';
import { DAY_MS } from '#lib/text/units.ts';

/** A comparison that can be one of times, or else any quoted text, which is matched so that it isn't searched. */
const COMPARISON_OR_TEXT =
  /([^\s"()[\]<>=!]+)(\s*(?:[<>!=]=|<>|[<>=])\s*|\s+(?:eq|ne|[lg][te])\s*)"((?:[^"\\]|\\.)*)"|"(?:[^"\\]|\\.)*"/gi;
const DATE = /^\s*\d{4}[-/]\d\d[-/]\d\d/;

/**
 * Converts the times in a query's filter from the display time zone to UTC. A date alone is converted only for
 * `@modified` and `@device_time`. A document's own field may hold a date too, and the two must stay equal.
 */
export function withUtcTimes(filter: string): string {
  return filter.replace(COMPARISON_OR_TEXT, (whole, path?: string, operator = '', text = '') => {
    const at = path && DATE.test(text) ? fromTimeInput(text) : NaN;
    if (Number.isNaN(at)) return whole;
    const converted = `${path}${operator}"${isoTime(at)}"`;
    if (text.includes(':')) return converted;
    if (path !== '@modified' && path !== '@device_time') return whole;
    if (/^([<>]=?|[lg][te])$/i.test(operator.trim())) return converted;
    // A date equals its whole day, which may have 23 or 25 hours.
    const next = isoTime(Date.parse(text.trim().replaceAll('/', '-')) + DAY_MS).slice(0, 10);
    const day = `(${path} >= "${isoTime(at)}" and ${path} < "${isoTime(fromTimeInput(next))}")`;
    return /^(==?|eq)$/i.test(operator.trim()) ? day : `not ${day}`;
  });
}
