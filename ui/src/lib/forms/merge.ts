import { Entered, type Values } from '#lib/forms/fields.ts';

/** Merges a concurrent edit into a form, field by field. A conflicting field keeps the user's input. */
export function mergeValues(base: Values, theirs: Values, mine: Values) {
  const changed = Object.keys({ ...base, ...theirs }).filter(
    (name) => (theirs[name] ?? '') !== (base[name] ?? ''),
  );
  const conflicts = changed.filter(
    (name) => ![base[name] ?? '', theirs[name] ?? ''].includes(mine[name] ?? ''),
  );
  const taken = changed.filter((name) => !conflicts.includes(name)).map((name) => [name, theirs[name] ?? '']);
  return { values: { ...mine, ...Object.fromEntries(taken) } as Values, changed, conflicts };
}

/** Returns the body of a PATCH: the fields that differ from the form's initial values. */
export function changedFields<T extends object>(
  bodyOf: (form: Entered) => T,
  form: Entered,
  base: Entered,
): Partial<T> {
  const before = bodyOf(base);
  return Object.fromEntries(
    Object.entries(bodyOf(form)).filter(
      ([name, value]) => JSON.stringify(value) !== JSON.stringify(before[name as keyof T]),
    ),
  ) as Partial<T>;
}
