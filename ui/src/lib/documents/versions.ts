import { read } from '#lib/api/cache.ts';
import type { Schemas } from '#lib/api/routes.ts';
import type { DocumentRef } from '#lib/documents/acts.ts';
import { type Clock, timeOf } from '#lib/documents/clock.ts';

export type Version = Schemas['ObservedVersion'];

/** Finds a version by its time and its document sequence. There is none if the two don't belong together. */
export function readVersion(
  document: DocumentRef,
  at: number,
  sequence: number,
  clock: Clock,
): { version?: Version; isLoading: boolean } {
  const query = { from: Math.max(at - 1, 0), until: at, clock, limit: 1000 };
  const { data, problem } = read(
    '/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions',
    document,
    query,
  );
  const version = data?.find((one) => one.document_sequence === sequence && timeOf(one, clock) === at);
  return { version, isLoading: !data && !problem };
}
