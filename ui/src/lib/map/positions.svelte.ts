// A list of documents has no content, so each document is read when its sequence number changes.

import { SvelteMap } from 'svelte/reactivity';
import { delay, getReply } from '$lib/api/client';
import { Problem } from '$lib/api/problem';
import { type InFormation, type Schemas, urlOf } from '$lib/api/routes';
import { type Coordinates, coordinatesOf } from '$lib/map/coordinates';

const REQUESTS_MAX = 3;
/** Pause after each batch of requests, which limits an open map to about 60 reads per second. */
const BATCH_PAUSE_MS = 50;
const RETRY_DELAY_MS = 2000;
/** Minimum interval between reads of a document that has no coordinates. */
const UNPLACED_INTERVAL_MS = 15_000;
const IDLE_MS = 250;

interface Reading {
  sequence: number;
  readAt: number;
  /** When the document changed to this content. */
  changedAt: number;
  coordinates?: Coordinates;
}

/** The coordinates of the listed documents, by key. A document is absent until it has been read. */
export class Positions {
  readonly readings = new SvelteMap<string, Reading>();
  /** Set while positions may be out of date, because reads fail. */
  problem = $state.raw<Problem>();

  constructor(readonly formation: InFormation) {}

  /** Keeps the readings of `listed()` current, until the returned function is called. */
  follow(listed: () => Schemas['SummaryView'][]): () => void {
    let stopped = false;
    const run = async () => {
      // The first pause keeps the caller's effect from depending on what a step reads.
      await delay(0);
      while (!stopped) await delay(document.hidden ? IDLE_MS : await this.#step(listed()));
    };
    void run();
    return () => (stopped = true);
  }

  /** Reads the documents that have waited longest, and returns how long to pause. */
  async #step(listed: Schemas['SummaryView'][]): Promise<number> {
    const readAt = (key: string) => this.readings.get(key)?.readAt ?? 0;
    const due = listed
      .filter(({ doc_id, document_sequence }) => {
        const known = this.readings.get(doc_id);
        const isRested = known?.coordinates || Date.now() - readAt(doc_id) >= UNPLACED_INTERVAL_MS;
        return !known || (document_sequence > known.sequence && isRested);
      })
      .sort((a, b) => readAt(a.doc_id) - readAt(b.doc_id));
    if (due.length === 0) {
      this.problem = undefined;
      return IDLE_MS;
    }
    const results = await Promise.allSettled(
      due.slice(0, REQUESTS_MAX).map(({ doc_id }) => this.#read(doc_id)),
    );
    for (const result of results) if (result.status === 'fulfilled') this.readings.set(...result.value);
    // Documents that are no longer listed are forgotten in bulk.
    if (this.readings.size > 2 * listed.length)
      for (const key of this.readings.keys())
        if (!listed.some(({ doc_id }) => doc_id === key)) this.readings.delete(key);
    const failed = results.find((result) => result.status === 'rejected');
    this.problem = failed && Problem.from(failed.reason);
    return failed ? RETRY_DELAY_MS : BATCH_PAUSE_MS;
  }

  async #read(document_id: string): Promise<[string, Reading]> {
    const url = urlOf('/orgs/{org_id}/formations/{app_id}/documents/{document_id}', {
      ...this.formation,
      document_id,
    });
    const { document_sequence, last_modified, content } = (await getReply<Schemas['DocumentView']>(url, true))
      .value;
    const coordinates = coordinatesOf(content);
    return [
      document_id,
      { sequence: document_sequence, readAt: Date.now(), changedAt: last_modified, coordinates },
    ];
  }
}
