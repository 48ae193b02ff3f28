// Forms hold only text, which keeps drafts and merges simple. `Entered` parses the text into API values.

import { Problem } from '#lib/api/problem.ts';
import { parseDuration, spellOut } from '#lib/text/durations.ts';
import { fromTimeInput } from '#lib/text/time.ts';
import { parseBytes } from '#lib/text/units.ts';

export type Values = Record<string, string>;
export type Choice = string | [value: string, label: string];

export interface FieldSpec {
  /** The field's name in the API, so that validation errors appear next to it. */
  name: string;
  label: string;
  /** A field whose name ends with `_ms` or `_s` is a duration without saying so. */
  kind?: 'lines' | 'check' | 'time' | 'duration';
  choices?: Choice[];
  hint?: string;
  placeholder?: string;
  required?: boolean;
  /** Secrets are never saved in drafts. */
  secret?: boolean;
  /** Shown under "More settings". */
  advanced?: boolean;
  /** Takes half of a row, next to another field. */
  half?: boolean;
}

const EXPECTED_TIME = 'a time such as 2026-03-01 14:30';

/** Returns what is wrong with the text of a time field, if anything. */
export function timeError(text = ''): string | undefined {
  return text.trim() && Number.isNaN(fromTimeInput(text)) ? `Enter ${EXPECTED_TIME}.` : undefined;
}

export const REASON: FieldSpec = { name: 'reason', label: 'Reason', hint: 'Recorded in the audit log.' };

/** Returns the CLI option for the `REASON` field. */
export function reasonOption(form: Entered) {
  return { 'audit-reason': form.text(REASON.name) };
}

/** Spells out a field's text if it is a valid duration. Zero is left alone, because it often means "never". */
export function durationInWords({ name, kind }: FieldSpec, text = ''): string | undefined {
  const isDuration = kind === 'duration' || /_m?s$/.test(name);
  const ms = isDuration ? parseDuration(text).ms : undefined;
  return ms ? spellOut(ms) : undefined;
}

/** Resets the fields that only the `former` kind has, so that a password for one server isn't sent to another. */
export function withoutKind(
  former: string,
  fieldsOf: (form: Entered) => FieldSpec[],
  values: Values,
  base: Values,
): Values {
  const namesOf = (kind: string): string[] =>
    fieldsOf(new Entered({ ...values, kind })).map(({ name }) => name);
  const shared = namesOf('');
  const own = namesOf(former).filter((name) => !shared.includes(name));
  return { ...values, ...Object.fromEntries(own.map((name) => [name, base[name] ?? ''])) };
}

/** Converts an API object to form values. */
export function toValues(object: object): Values {
  return Object.fromEntries(
    Object.entries(object).map(([name, value]) => [
      name,
      Array.isArray(value) ? value.join(', ') : value === false ? '' : String(value ?? ''),
    ]),
  );
}

/** Parses a form. Empty fields are undefined; invalid input throws a `Problem` that names the field. */
export class Entered {
  constructor(readonly values: Values) {}

  text<T extends string = string>(name: string): T {
    return (this.values[name] ?? '').trim() as T;
  }

  optional<T extends string = string>(name: string): T | undefined {
    return this.text<T>(name) || undefined;
  }

  flag(name: string): boolean {
    return !!this.values[name];
  }

  list<T extends string = string>(name: string, separator = /[,\n]/): T[] {
    return this.text(name)
      .split(separator)
      .map((item) => item.trim() as T)
      .filter(Boolean);
  }

  integer(name: string) {
    return this.#number(name, 'a whole number', (text) =>
      /^[\d\s]+$/.test(text) ? Number(text.replace(/\s/g, '')) : NaN,
    );
  }

  milliseconds(name: string): number | undefined {
    const text = this.text(name);
    if (!text) return undefined;
    const { ms, error } = parseDuration(text);
    if (error) throw Problem.ofField(name, `“${text}” is not a valid duration: ${error}.`);
    return ms;
  }

  /** Reads a duration, in which a bare number means seconds. */
  seconds(name: string): number | undefined {
    if (/^[\d\s]*$/.test(this.text(name))) return this.integer(name);
    const ms = this.milliseconds(name) ?? 0;
    if (ms % 1000) throw Problem.ofField(name, `“${this.text(name)}” is not a whole number of seconds.`);
    return ms / 1000;
  }

  bytes(name: string) {
    return this.#number(name, 'a size such as 512 MiB or 4 GiB', parseBytes);
  }

  time(name: string) {
    return this.#number(name, EXPECTED_TIME, fromTimeInput);
  }

  json(name: string) {
    try {
      return JSON.parse(this.text(name));
    } catch (error) {
      throw Problem.ofField(name, `Invalid JSON: ${Problem.from(error).message}`);
    }
  }

  /** Reads lines of `name: value`. */
  pairs(name: string): Values {
    return Object.fromEntries(
      this.list(name, /\n/).map((line, index) => {
        const pair = line.match(/^(.+?)\s*:\s+(.*)$/) ?? line.match(/^([^:]+):(.*)$/);
        if (!pair) throw Problem.ofField(name, `Line ${index + 1} is not of the form “name: value”.`);
        return pair.slice(1);
      }),
    );
  }

  #number(name: string, expected: string, parse: (text: string) => number): number | undefined {
    const text = this.text(name);
    if (!text) return undefined;
    const value = parse(text);
    if (Number.isNaN(value)) throw Problem.ofField(name, `“${text}” is not ${expected}.`);
    return value;
  }
}
