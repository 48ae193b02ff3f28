// The columns of a query's table. Content is untrusted, and may have any shape and any field names.

/** Maximum number of columns that are derived from the content. */
const DERIVED_COLUMNS_MAX = 6;
/** A field that a smaller share of the documents has gets no column by default. */
const SHARE_MIN = 0.05;
const DEPTH_MAX = 3;
const CELL_CHARACTERS_MAX = 200;

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Number);
}

function leafPaths(value: unknown, depth: number): string[] {
  return Object.entries(isObject(value) ? value : {})
    .filter(([name]) => name && name === name.trim() && !name.includes(','))
    .flatMap(([name, inner]) =>
      isObject(inner) && depth < DEPTH_MAX
        ? leafPaths(inner, depth + 1).map((path) => `${name}.${path}`)
        : name,
    );
}

/** Returns the most common paths. Those that `mentions` names, such as the fields of a filter, come first. */
export function deriveColumns(contents: unknown[], mentions = ''): string[] {
  const counts = new Map<string, number>();
  for (const path of contents.flatMap((content) => leafPaths(content, 1)))
    counts.set(path, (counts.get(path) ?? 0) + 1);
  const words = new Set(mentions.split(/[\s()[\]<>=!,]+/));
  return [...counts]
    .filter(([path, count]) => words.has(path) || count >= contents.length * SHARE_MIN)
    .sort(([a, countA], [b, countB]) => Number(words.has(b)) - Number(words.has(a)) || countB - countA)
    .slice(0, DERIVED_COLUMNS_MAX)
    .map(([path]) => path);
}

/** Returns the value at a dotted path. A name may itself contain dots, as it does in a response with `fields`. */
export function valueAt(content: unknown, path: string): unknown {
  if (!isObject(content)) return undefined;
  if (Object.hasOwn(content, path)) return content[path];
  const name = Object.keys(content).find((name) => path.startsWith(`${name}.`) && isObject(content[name]));
  return name === undefined ? undefined : valueAt(content[name], path.slice(name.length + 1));
}

export function cellText(value: unknown): string {
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? '');
  return text.length > CELL_CHARACTERS_MAX ? `${text.slice(0, CELL_CHARACTERS_MAX)}…` : text;
}
