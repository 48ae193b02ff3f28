// The gateway's errors name fields and units as the API does. A form shows them with its own labels and units.

import { Problem } from '#lib/api/problem.ts';
import type { FieldSpec } from '#lib/forms/fields.ts';
import { spellOut } from '#lib/text/durations.ts';

/** Advice about the API's units, which a form doesn't use. */
const API_UNIT_HINT = /; its name ends with its unit|: the field is in \w+ \(.*?\)/g;
/** A JSON pointer, or a name that can't be an ordinary word. */
const FIELD_NAME = /(?<![\w/:.])(?:\/\w+)+(?![\w/])|\b[a-z]+(?:_[a-z]+)+\b/g;

export function inFormWords(problem: Problem, fields: FieldSpec[]): Problem {
  // The form's own errors have no code.
  if (!problem.code) return problem;
  const { status, code, message, requestId, approval, subcode } = problem;
  const errors = problem.fields.map((error) => ({ ...error, detail: reword(error.detail, fields) }));
  return new Problem(status, code, reword(message, fields), requestId, errors, approval, subcode);
}

function reword(text: string, fields: FieldSpec[]): string {
  const inWords = (ms: string): string => spellOut(Number(ms));
  return text
    .replace(API_UNIT_HINT, '')
    .replace(
      /(_ms must be from) (\d+) to (\d+)/g,
      (_, rule, from, to) => `${rule} ${inWords(from)} to ${inWords(to)}`,
    )
    .replace(/\b(\d+) ms\b/g, (_, ms) => inWords(ms))
    .replace(
      FIELD_NAME,
      (name) => fields.find((field) => field.name === name.split('/').at(-1))?.label ?? name,
    );
}
