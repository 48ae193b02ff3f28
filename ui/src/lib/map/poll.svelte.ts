// A query scans the documents, so the map paces its reads by their cost instead of following every change.

import { delay, getReply } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';

const PAUSE_MS_MIN = 3000;
/** One slow load must not leave the map outdated for long. */
const PAUSE_MS_MAX = 10_000;
/** Between these limits, the pause after a load is this multiple of its duration. */
const IDLE_FACTOR = 4;
/** How often a waiting poll checks whether to load again. */
const WAKE_MS = 250;

/** All pages of a listing, reloaded as a whole. */
export class Poll<Page> {
  /** The previous URL's pages stay until those of the new one have loaded. */
  result = $state.raw<{
    url: string;
    pages: Page[];
    hasMore: boolean;
    requestedAt: number;
    erasures: number;
  }>();
  problem = $state.raw<Problem>();

  /** Beyond `pagesMax` pages, the result has `hasMore`. */
  constructor(readonly pagesMax: number) {}

  /** Loads a URL, and reloads it if it is live or after an erasure, until the returned function is called. */
  follow(url: string, isLive: boolean): () => void {
    const stop = new AbortController();
    void this.#run(url, isLive, stop.signal);
    return () => stop.abort();
  }

  async #run(url: string, isLive: boolean, stop: AbortSignal) {
    // This keeps the caller's effect from depending on what a load reads.
    await delay(0);
    while (document.hidden && !stop.aborted) await delay(WAKE_MS);
    while (!stop.aborted) {
      const began = performance.now();
      const { erasures } = connection;
      try {
        await this.#load(url, stop);
      } catch (error) {
        if (stop.aborted) return;
        this.problem = Problem.from(error);
        const mayRecover = this.problem.transient || [409, 429].includes(this.problem.status);
        // Keep stale positions during an outage, but not those of another query, or after an erasure or a loss of permission.
        if (!mayRecover || this.result?.url !== url || this.result.erasures !== erasures)
          this.result = undefined;
        if (!mayRecover) return;
      }
      const idleMs = IDLE_FACTOR * (performance.now() - began);
      const dueAt = performance.now() + Math.min(Math.max(PAUSE_MS_MIN, idleMs), PAUSE_MS_MAX);
      // Without the stream, an erasure would go unnoticed.
      const repeats = (): boolean => isLive || !!this.problem || connection.polling;
      const isDue = (): boolean =>
        repeats() && !document.hidden && !connection.paused && performance.now() >= dueAt;
      while (!stop.aborted && !isDue() && connection.erasures === erasures) await delay(WAKE_MS);
    }
  }

  async #load(url: string, stop: AbortSignal) {
    const requestedAt = Date.now() + connection.skewMs;
    const { erasures } = connection;
    const pages: Page[] = [];
    let next: string | undefined = url;
    while (next && pages.length < this.pagesMax && !stop.aborted) {
      try {
        const reply: { value: Page; next?: string } = await getReply<Page>(next);
        pages.push(reply.value);
        next = reply.next;
      } catch (error) {
        // The latest positions of a very long history are still a trail.
        if (pages.length && Problem.from(error).code === 'history_too_long') break;
        throw error;
      }
    }
    if (stop.aborted) return;
    this.result = { url, pages, hasMore: !!next, requestedAt, erasures };
    this.problem = undefined;
  }
}
