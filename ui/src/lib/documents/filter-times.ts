// A link must mean the same in every time zone, so a filter gets its zone when it is entered. The API reads a time
// without one as UTC, like a document's own text.

import { fromTimeInput, isoTime, zonedTime } from '#lib/text/time.ts';
import { DAY_MS } from '#lib/text/units.ts';

/** A comparison that can be one of times, or else any quoted text, which is matched so that it isn't searched. */
const COMPARISON_OR_TEXT =
  /([^\s"()[\]<>=!]+)(\s*(?:[<>!=]=|<>|[<>=])\s*|\s+(?:eq|ne|[lg][te])\s*)"((?:[^"\\]|\\.)*)"|"(?:[^"\\]|\\.)*"/gi;
/** The times that a page shows in the display time zone. */
const SHOWN_TIME = /^@(modified|device_time)$/i;
const WITHOUT_ZONE = /^\s*\d{4}[-/]\d\d[-/]\d\d([ T]+[\d:.]+)?\s*$/i;

/** Adds the display time zone to the times that a filter compares with `@modified` or `@device_time`. */
export function withZones(filter: string): string {
  return filter.replace(COMPARISON_OR_TEXT, (whole, path = '', operator = '', text = '') => {
    const at = SHOWN_TIME.test(path) && WITHOUT_ZONE.test(text) ? fromTimeInput(text) : NaN;
    if (Number.isNaN(at)) return whole;
    if (text.includes(':')) return `${path}${operator}"${zonedTime(at)}"`;
    return comparedWithDay(path, operator.trim().toLowerCase(), text.trim().replaceAll('/', '-'));
  });
}

/** A date stands for its whole day, which may have 23 or 25 hours. */
function comparedWithDay(path: string, operator: string, date: string): string {
  const start = zonedTime(fromTimeInput(date));
  const end = zonedTime(fromTimeInput(isoTime(Date.parse(date) + DAY_MS).slice(0, 10)));
  if (['<', 'lt'].includes(operator)) return `${path} < "${start}"`;
  if (['<=', 'le'].includes(operator)) return `${path} < "${end}"`;
  if (['>', 'gt'].includes(operator)) return `${path} >= "${end}"`;
  if (['>=', 'ge'].includes(operator)) return `${path} >= "${start}"`;
  const day = `(${path} >= "${start}" and ${path} < "${end}")`;
  return ['=', '==', 'eq'].includes(operator) ? day : `not ${day}`;
}
