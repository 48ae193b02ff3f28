import type { Schemas } from '#lib/api/routes.ts';

/**
 * Returns the distinct warnings of a query's pages, except those that the `ignored` parameter caused. A node with an
 * older build doesn't name the parameters, so all of its warnings are returned.
 */
export function queryWarnings(pages: Schemas['QueryResult'][], ignored?: string): string[] {
  const messages = pages.flatMap(({ warnings = [], warning_details }) => {
    if (!ignored || !warning_details) return warnings;
    return warning_details.filter(({ parameter }) => parameter !== ignored).map(({ message }) => message);
  });
  return [...new Set(messages)];
}
