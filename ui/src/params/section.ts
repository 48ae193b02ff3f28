/** Matches the short URLs, such as `/_/map`, that lead to a page of the current formation or organization. */
export function match(name: string): boolean {
  return ['devices', 'map', 'documents', 'sinks'].includes(name);
}
