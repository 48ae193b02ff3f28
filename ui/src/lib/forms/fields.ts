// Forms hold only text, which keeps drafts and merges simple. `Entered` parses the text into API values.

import { Problem } from '$lib/api/problem';
import { fromTimeInput } from '$lib/text/time';
import { BYTE_UNITS, TIME_UNITS, parseQuantity } from '$lib/text/units';

export type Values = Record<string, string>;
export type Choice = string | [value: string, label: string];

export interface FieldSpec {
  /** The field's name in the API, so that validation errors appear next to it. */
  name: string;
  label: string;
  kind?: 'lines' | 'check' | 'time';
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

export const REASON: FieldSpec = { name: 'reason', label: 'Reason', hint: 'Recorded in the audit log.' };

/** Returns the CLI option for the `REASON` field. */
export function reasonOption(form: Entered) {
  return { 'audit-reason': form.text(REASON.name) };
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

  milliseconds(name: string) {
    return this.#number(name, 'a duration such as 30 d, 12 h or 5 min', (text) =>
      parseQuantity(text, TIME_UNITS),
    );
  }

  bytes(name: string) {
    return this.#number(name, 'a size such as 512 MiB or 4 GiB', (text) => parseQuantity(text, BYTE_UNITS));
  }

  time(name: string) {
    return this.#number(name, 'a date and time', fromTimeInput);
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
