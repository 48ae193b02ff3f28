import { type Reply, getReply } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { type AnswerOf, urlOf } from '#lib/api/routes.ts';
import { type FlowPoint, type Measure, WINDOW_MS, seriesOf, withPoint } from '#lib/api/series.ts';
import { session } from '#lib/api/session.svelte.ts';

async function recentFlows() {
  const all: AnswerOf<'/flow'> = [];
  let url: string | undefined = urlOf('/flow', {}, { since: Date.now() + connection.skewMs - WINDOW_MS });
  while (url) {
    const reply: Reply<typeof all> = await getReply(url);
    all.push(...reply.value);
    url = reply.next;
  }
  return all;
}

/** Journal heads and sink cursors by organization: the latest values, and enough samples for rates. */
class Flow {
  latest = $state.raw<Record<string, FlowPoint | undefined>>({});
  loaded = $state(false);
  failed = $state(false);
  #history = $state.raw<Record<string, FlowPoint[]>>({});

  sinks = $derived(
    Object.entries(this.latest).flatMap(([org_id, point]) =>
      Object.entries(point?.sinks ?? {}).map(([sink_id, sink]) => ({ ...sink, org_id, sink_id })),
    ),
  );

  async load() {
    // After a failure the stream or the next poll fills the gap.
    const all = session.maySomewhere('sink:read') ? await recentFlows().catch(() => undefined) : [];
    this.loaded = true;
    this.failed = !all;
    if (!all || connection.paused) return;
    this.#history = Object.fromEntries(
      all.map(({ org_id, points }) => [org_id, points.reduce(withPoint, [])]),
    );
    if (connection.polling || !Object.keys(this.latest).length)
      this.latest = Object.fromEntries(all.map(({ org_id, points }) => [org_id, points.at(-1)]));
  }

  record(byPath: Record<string, Omit<FlowPoint, 'at'>>) {
    if (connection.paused) return;
    const at = Date.now() + connection.skewMs;
    const points = Object.entries(byPath).map(
      ([path, point]) => [path.slice('/orgs/'.length), { ...point, at }] as const,
    );
    this.latest = Object.fromEntries(points);
    this.failed = false;
    const history = points.map(([org, point]) => [org, withPoint(this.#of(org), point)] as const);
    if (history.some(([org, grown]) => grown !== this.#history[org]))
      this.#history = Object.fromEntries(history);
  }

  series(measure: Measure, org?: string) {
    return seriesOf(org ? [this.#of(org)] : Object.values(this.#history), measure);
  }

  #of(org: string) {
    return Object.hasOwn(this.#history, org) ? this.#history[org] : [];
  }
}

export const flow = new Flow();
