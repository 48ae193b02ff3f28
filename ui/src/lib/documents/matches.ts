import { read } from '#lib/api/cache.ts';
import type { InFormation, QueryOf, Schemas } from '#lib/api/routes.ts';

export type Match = Schemas['ObservedVersion'];
export type DocumentQuery = QueryOf<'/orgs/{org_id}/formations/{app_id}/query'>;

/** Reads a document query as the source of a table. It is not live, because each run scans the documents. */
export function readMatches(formation: InFormation, query: DocumentQuery) {
  const source = read('/orgs/{org_id}/formations/{app_id}/query', formation, query);
  // The cache collects the responses of further pages in a list.
  const pages = () => (source.data ? [source.data].flat() : undefined);
  return {
    url: source.url,
    get pages() {
      return pages();
    },
    get data() {
      return pages()?.flatMap(({ documents }) => documents);
    },
    get problem() {
      return source.problem;
    },
    get hasMore() {
      return source.hasMore;
    },
    get full() {
      return source.full;
    },
    total: undefined,
    more: () => source.more(),
    refresh: () => source.refresh(),
  };
}
