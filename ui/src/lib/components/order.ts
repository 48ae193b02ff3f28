/**
 * Keeps rows in their current on-screen order. New rows at the end are shown, because they don't shift other
 * rows. All other new rows are withheld.
 */
export function holdOrder<Key>(shown: Key[], fresh: Key[]): Key[] {
  const [known, present] = [new Set(shown), new Set(fresh)];
  return [
    ...shown.filter((key) => present.has(key)),
    ...fresh.slice(fresh.findLastIndex((key) => known.has(key)) + 1),
  ];
}
