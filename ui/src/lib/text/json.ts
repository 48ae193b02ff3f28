declare global {
  interface JSON {
    rawJSON(text: string): object;
  }
}

/** An integer beyond 2^53. Arithmetic on it is approximate, but it prints exactly. */
class LargeInteger extends Number {
  #digits: string;

  constructor(digits: string) {
    super(digits);
    this.#digits = digits;
  }

  toString() {
    return this.#digits;
  }

  toJSON() {
    return JSON.rawJSON(this.#digits);
  }
}

export function parseJson(text: string) {
  return JSON.parse(text, (_, value, context?: { source?: string }) =>
    context?.source && /^-?\d+$/.test(context.source) && !Number.isSafeInteger(value)
      ? new LargeInteger(context.source)
      : value,
  );
}

export function prettyJson(value: unknown): string {
  return JSON.stringify(value, null, 2);
}

/** Summarizes an event's changes to its document in one line. */
export function patchSummary(patches: unknown): string {
  if (!Array.isArray(patches)) return '';
  // A patch that replaces the whole document reads better as one for each field.
  const byField = patches.flatMap((patch) =>
    patch.action === 'put' && !patch.path?.length && patch.value?.constructor === Object
      ? Object.entries(patch.value).map(([name, value]) => ({ action: 'put', path: [name], value }))
      : patch,
  );
  return byField
    .slice(0, 8)
    .map(({ action, path = [], value }) =>
      action === 'put' ? `${path.join('.')} = ${JSON.stringify(value)}` : `${action} ${path.join('.')}`,
    )
    .join(', ')
    .replace(/^(.{52}).+/su, '$1…');
}
