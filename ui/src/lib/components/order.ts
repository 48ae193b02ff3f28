/**
 * Keeps rows in the order in which they are on screen. New rows at the end move nothing and are shown;
 * other new rows are withheld.
 */
export function holdOrder<Key>(shown: Key[], fresh: Key[]): Key[] {
  const [known, present] = [new Set(shown), new Set(fresh)];
  return [
    ...shown.filter((key) => present.has(key)),
    ...fresh.slice(fresh.findLastIndex((key) => known.has(key)) + 1),
  ];
}
