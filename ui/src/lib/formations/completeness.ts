import { read } from '#lib/api/cache.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import type { Schemas } from '#lib/api/routes.ts';
import { session } from '#lib/api/session.svelte.ts';
import type { Tone } from '#lib/components/tone.ts';
import { counted } from '#lib/text/units.ts';

/** The API's maximum page size. */
export const FORMATIONS_MAX = 1000;

/** Returns the completeness of the active formations, if the user may read any. */
export function allCompleteness() {
  return session.maySomewhere('formation:read')
    ? read('/completeness', {}, { limit: FORMATIONS_MAX })
    : undefined;
}

export function completenessState({
  status,
  documents_behind,
  gap_count,
}: Schemas['FormationCompleteness']): { tone: Tone; text: string } {
  switch (connection.uncertain && status !== 'incomplete' ? 'unknown' : status) {
    case 'complete':
      return { tone: 'well', text: 'Complete' };
    case 'catching_up':
      return {
        tone: 'off',
        text: `Catching up: ${documents_behind ? `${counted(documents_behind, 'document')} outstanding` : 'checking for missed updates'}`,
      };
    case 'incomplete':
      return { tone: 'bad', text: `Incomplete: ${counted(gap_count, 'gap')}` };
    default:
      return { tone: 'warn', text: 'Unknown: the leader is unreachable or not observing this formation yet' };
  }
}
