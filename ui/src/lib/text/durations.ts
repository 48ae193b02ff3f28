// Parses the durations that people type, and spells them out. The gateway has the same parser in
// src/config/src/duration, and both are tested with the cases in that folder.

import { DAY_MS } from '#lib/text/units.ts';

const YEAR_MS = 365 * DAY_MS;
const UNITS: [ms: number, names: string[]][] = [
  [1, ['ms', 'msec', 'millis', 'millisecond', 'milliseconds']],
  [1000, ['s', 'sec', 'secs', 'second', 'seconds']],
  [60_000, ['m', 'min', 'mins', 'minute', 'minutes']],
  [3_600_000, ['h', 'hr', 'hrs', 'hour', 'hours']],
  [DAY_MS, ['d', 'day', 'days']],
  [7 * DAY_MS, ['w', 'wk', 'wks', 'week', 'weeks']],
  [YEAR_MS, ['y', 'yr', 'yrs', 'year', 'years']],
];
const SPELLED_UNITS: [ms: number, name: string][] = [
  [DAY_MS, 'day'],
  [3_600_000, 'hour'],
  [60_000, 'minute'],
  [1000, 'second'],
  [1, 'millisecond'],
];
/** Months are recognized only to suggest a number of days. */
const MONTH_NAMES = ['mo', 'mos', 'mon', 'month', 'months'];
const DAYS_PER_MONTH = 30n;
/** Numbers are fixed-point, so that they round as the gateway's do. Further decimals are ignored. */
const DECIMALS = 15;
const SCALE = 10n ** BigInt(DECIMALS);
const MS_MAX = 2n ** 64n - 1n;
const MALFORMED = 'expected a number followed by ms, s, m (minutes), h, d, w or y, such as 12h or 30d';
const TOO_LONG = 'the duration is too long';

/** Milliseconds, or why the text is rejected. */
export type Parsed = { ms: number; error?: undefined } | { ms?: undefined; error: string };

/** A number times `SCALE`, and its unit as it was typed. */
interface Term {
  scaled: bigint;
  unit: string;
}

/** Parses `30d`, `1.5 h` or `1h 30min`, and rounds to the nearest millisecond. Only zero may omit the unit. */
export function parseDuration(typed: string): Parsed {
  // Unicode counts U+0085 as whitespace, but JavaScript doesn't.
  const text = typed.replaceAll('\u0085', ' ').trim();
  if (text === '0') return { ms: 0 };
  const terms: Term[] = [];
  let length = 0;
  for (const [match, whole, fraction = '', unit] of text.matchAll(/(\d+)(?:\.(\d+))?\s*([a-z]*)\s*/giy)) {
    if (BigInt(whole) > MS_MAX) return { error: TOO_LONG };
    const term = { scaled: BigInt(whole + fraction.padEnd(DECIMALS, '0').slice(0, DECIMALS)), unit };
    if (!unitMs(term) && !isMonths(term)) return { error: MALFORMED };
    terms.push(term);
    length += match.length;
  }
  if (!text || length < text.length) return { error: MALFORMED };
  const error = monthsError(terms);
  if (error) return { error };
  const ms = terms.reduce((sum, term) => sum + term.scaled * BigInt(unitMs(term)), SCALE / 2n) / SCALE;
  return ms > MS_MAX ? { error: TOO_LONG } : { ms: Number(ms) };
}

/** Formats a duration exactly and without abbreviations, such as `1 hour 30 minutes`. */
export function spellOut(ms: number): string {
  const parts = [];
  let restMs = ms;
  for (const [size, name] of SPELLED_UNITS) {
    const count = Math.floor(restMs / size);
    if (count) parts.push(`${count} ${name}${count === 1 ? '' : 's'}`);
    restMs %= size;
  }
  return parts.join(' ') || '0 seconds';
}

/** Returns the error for terms that have months, or that may have been meant as months. */
function monthsError(terms: Term[]): string | undefined {
  // In `1y 6m`, people mean months even by a lowercase `m`.
  const hasYears = terms.some((term) => unitMs(term) === YEAR_MS);
  const isAmbiguous = ({ unit }: Term) => unit === 'M' || (hasYears && unit === 'm');
  const inDays = terms.map((term) =>
    isAmbiguous(term) || isMonths(term) ? { scaled: term.scaled * DAYS_PER_MONTH, unit: 'd' } : term,
  );
  if (terms.some(isMonths)) return `months vary in length; use days, such as ${format(inDays)}`;
  const first = terms.find(isAmbiguous);
  if (!first) return undefined;
  const minutes = hasYears ? 'min' : 'm';
  const inMinutes = terms.map((term) => (isAmbiguous(term) ? { ...term, unit: minutes } : term));
  const remedies = `${format(inMinutes)} for minutes or ${format(inDays)} for months`;
  return `${first.unit} could mean minutes or months; write ${remedies}`;
}

/** Returns the length of a term's unit, or 0 if it has none. */
function unitMs({ unit }: Term): number {
  return UNITS.find(([, names]) => names.includes(unit.toLowerCase()))?.[0] ?? 0;
}

function isMonths({ unit }: Term): boolean {
  return MONTH_NAMES.includes(unit.toLowerCase());
}

function format(terms: Term[]): string {
  const texts = terms.map(({ scaled, unit }) => {
    const number = `${scaled / SCALE}.${String(scaled % SCALE).padStart(DECIMALS, '0')}`;
    return number.replace(/\.?0*$/, '') + unit;
  });
  return texts.join('');
}
