// A form holds text only, which makes drafts and merges simple. `Entered` turns the text into what the API takes.

import { Problem } from '$lib/api/problem';
import { fromTimeInput } from '$lib/text/time';
import { BYTE_UNITS, TIME_UNITS, parseQuantity } from '$lib/text/units';

export type Values = Record<string, string>;
export type Choice = string | [value: string, label: string];

export interface FieldSpec {
  /** The field's name in the API, so that the gateway's complaints appear beside it. */
  name: string;
  label: string;
  kind?: 'lines' | 'check' | 'time';
  choices?: Choice[];
  hint?: string;
  placeholder?: string;
  required?: boolean;
  /** A secret is never kept in a draft. */
  secret?: boolean;
  /** Shown under "More settings". */
  advanced?: boolean;
  /** Shares its line with a neighbour. */
  half?: boolean;
}

export const REASON: FieldSpec = { name: 'reason', label: 'Reason', hint: 'Stands in the audit log.' };

/** Returns the command line's option for the field `REASON`. */
export function reasonOption(form: Entered) {
  return { 'audit-reason': form.text(REASON.name) };
}

/** Turns an object of the API into a form's text. */
export function toValues(object: object): Values {
  return Object.fromEntries(
    Object.entries(object).map(([name, value]) => [
      name,
      Array.isArray(value) ? value.join(', ') : value === false ? '' : String(value ?? ''),
    ]),
  );
}

/** Reads a form. Empty fields are undefined; text that can't be read throws a problem that names its field. */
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
      throw Problem.ofField(name, `This is not JSON: ${Problem.from(error).message}`);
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
