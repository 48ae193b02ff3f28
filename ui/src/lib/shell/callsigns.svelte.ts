import { readOnce } from '$lib/api/client';
import { Problem } from '$lib/api/problem';
import { type InFormation, urlOf } from '$lib/api/routes';
import { documentPage } from '$lib/documents/address';
import { cellText, valueAt } from '$lib/documents/columns';
import { formationPage } from '$lib/formations/acts';
import type { Hit } from '$lib/shell/pages';
import { withMarks } from '$lib/text/names';

const CALLSIGNS_MAX = 5;
/** Longer text isn't looked up as a callsign. It may be a pasted secret, which the audit log must not record. */
export const CALLSIGN_CHARACTERS_MAX = 24;
/** How long typing must pause before a callsign is looked up. */
const TYPING_PAUSE_MS = 500;

/** Finds documents by their `callsign`. Each lookup is an audited scan, so it runs once, and one at a time. */
export class CallsignSearch {
  result = $state.raw<{ text: string; hits: Hit[]; problem?: Problem }>();
  #running = Promise.resolve();

  /** Looks the text up after a pause, unless the returned function is called first. */
  schedule(formation: InFormation, text: string): () => void {
    let isWanted = true;
    const timer = setTimeout(() => {
      this.#running = this.#running.then(() => (isWanted ? this.#run(formation, text) : undefined));
    }, TYPING_PAUSE_MS);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }

  async #run(formation: InFormation, text: string) {
    try {
      const { documents } = await readOnce('/orgs/{org_id}/formations/{app_id}/query', formation, {
        filter: `callsign co ${JSON.stringify(text)}`,
        fields: 'callsign',
        limit: CALLSIGNS_MAX,
      });
      const hits = documents.map(({ doc_id, content, position }) => ({
        name: cellText(valueAt(content, 'callsign')),
        note: `callsign of ${withMarks(doc_id)}${position ? ', on the map' : ''}`,
        href: position
          ? urlOf(`${formationPage(formation)}/map`, {}, { unit: doc_id })
          : documentPage(formation, doc_id),
      }));
      this.result = { text, hits };
    } catch (error) {
      this.result = { text, hits: [], problem: Problem.from(error) };
    }
  }
}
