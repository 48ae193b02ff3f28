import { connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import { type Schemas, urlOf } from '#lib/api/routes.ts';
import { type StreamMessage, followStream, whileVisible } from '#lib/api/stream.ts';
import { parseJson } from '#lib/text/json.ts';

type JournalEvent = Schemas['EventView'];

/** Maximum number of matching events to keep. The oldest are dropped first. */
const EVENTS_MAX = 1000;
const DRAW_INTERVAL_MS = 500;

/** Returns the device that a presence event describes. Such an event belongs to no document. */
export function presenceOf({ event_type, patches }: JournalEvent) {
  if (event_type !== 'presence') return undefined;
  return patches as {
    endpoint_id: string;
    node_id?: string | null;
    state: string;
    previous_state?: string | null;
  };
}

/** The tail of an organization's journal, newest first. */
export class JournalTail {
  events = $state.raw<JournalEvent[]>();
  problem = $state.raw<Problem>();
  /** Events up to this sequence number were removed by the retention policy. */
  trimmedThrough = $state(0);
  #erasures = 0;

  /**
   * Follows the journal, starting after `after`, until the returned function is called. The effect that calls it runs
   * again after an erasure.
   */
  follow(org_id: string, after: number | undefined, matches: (event: JournalEvent) => boolean): () => void {
    const stop = new AbortController();
    let kept: JournalEvent[] = [];
    this.trimmedThrough = 0;
    if (this.#erasures !== connection.erasures) this.events = undefined;
    this.#erasures = connection.erasures;
    const receive = ({ event, id, data }: StreamMessage) => {
      after = Number(id ?? after);
      this.problem = undefined;
      if (event === 'trimmed') this.trimmedThrough = after;
      const parsed = event === 'event' && parseJson(data);
      if (parsed && matches(parsed)) kept.push(parsed);
    };
    whileVisible(stop.signal, (hidden) =>
      followStream(
        urlOf('/orgs/{org_id}/journal/stream', { org_id }, { after, consistency: 'stale' }),
        hidden,
        receive,
        (problem) => (this.problem = problem),
      ),
    );
    const timer = setInterval(() => {
      kept = kept.slice(-EVENTS_MAX);
      if (!connection.paused || !this.events?.length) this.events = kept.toReversed();
    }, DRAW_INTERVAL_MS);
    return () => {
      stop.abort();
      clearInterval(timer);
    };
  }
}
