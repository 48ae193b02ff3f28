import { getReply } from '$lib/api/client';
import { connection } from '$lib/api/connection.svelte';
import type { AnswerOf } from '$lib/api/routes';
import { type FlowPoint, type Measure, seriesOf, withPoint } from '$lib/api/series';
import { session } from '$lib/api/session.svelte';

/** Journal heads and sink cursors by organization: the latest values and the last 15 minutes. */
class Flow {
  latest = $state.raw<Record<string, FlowPoint | undefined>>({});
  loaded = $state(false);
  #history = $state.raw<Record<string, FlowPoint[]>>({});

  sinks = $derived(
    Object.entries(this.latest).flatMap(([org_id, point]) =>
      Object.entries(point?.sinks ?? {}).map(([sink_id, sink]) => ({ ...sink, org_id, sink_id })),
    ),
  );

  async load() {
    // After a failure the stream or the next poll fills the gap.
    const reply =
      session.maySomewhere('sink:read') &&
      (await getReply<AnswerOf<'/flow'>>('/flow', true).catch(() => undefined));
    this.loaded = true;
    if (!reply || connection.paused) return;
    this.#history = Object.fromEntries(
      reply.value.map(({ org_id, points }) => [org_id, points.reduce(withPoint, [])]),
    );
    if (connection.polling || !Object.keys(this.latest).length)
      this.latest = Object.fromEntries(reply.value.map(({ org_id, points }) => [org_id, points.at(-1)]));
  }

  record(byPath: Record<string, Omit<FlowPoint, 'at'>>) {
    if (connection.paused) return;
    const at = Date.now() + connection.skewMs;
    const points = Object.entries(byPath).map(
      ([path, point]) => [path.slice('/orgs/'.length), { ...point, at }] as const,
    );
    this.latest = Object.fromEntries(points);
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
