// Compares two JSON documents field by field. List elements are compared by index.

export interface FieldPair {
  path: (string | number)[];
  /** The value as JSON text, or undefined if the version has no such field. */
  left?: string;
  right?: string;
}

/** Returns the members of a non-empty map or list. A large integer is an object without members. */
function members(value: unknown): Map<string | number, unknown> | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const found = new Map<string | number, unknown>(
    Array.isArray(value) ? value.entries() : Object.entries(value),
  );
  return found.size ? found : undefined;
}

/** Returns every field of either version. A field whose type differs is not broken down. */
export function pairFields(left: unknown, right: unknown, path: FieldPair['path'] = []): FieldPair[] {
  const [ours, theirs] = [left, right].map((value) =>
    value === undefined || (path.length === 0 && JSON.stringify(value) === '{}') ? new Map() : members(value),
  );
  const isMixed = left !== undefined && right !== undefined && Array.isArray(left) !== Array.isArray(right);
  if (!ours || !theirs || isMixed)
    return [{ path, left: JSON.stringify(left), right: JSON.stringify(right) }];
  return [...new Set([...ours.keys(), ...theirs.keys()])].flatMap((step) =>
    pairFields(ours.get(step), theirs.get(step), [...path, step]),
  );
}
