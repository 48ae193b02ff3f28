// All tabs share one stream of change notifications. The tab that holds a Web Lock relays it to the others.

import { compareUi } from '#lib/api/build.ts';
import { forgetHidden, invalidateWhere, read, refreshShown } from '#lib/api/cache.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { flow } from '#lib/api/flow.svelte.ts';
import { request } from '#lib/api/request.ts';
import type { Schemas } from '#lib/api/routes.ts';
import { session } from '#lib/api/session.svelte.ts';
import { type StreamMessage, followStream, whileVisible } from '#lib/api/stream.ts';
import { hasMajority } from '#lib/cluster/members.ts';
import { ROOT } from '#lib/root.ts';

const HELLO_TIMEOUT_MS = 3000;
const POLL_INTERVAL_MS = 5000;
const UI_CHECK_INTERVAL_MS = 5 * 60_000;
/** Erasures within this time share one reload. */
const ERASURE_BATCH_MS = 1000;
/** Paths that are polled, because the stream doesn't report their changes. */
const POLLED =
  /^\/(health|problems|jobs|completeness|formations|flow\/history|cluster\/(health|vitals|backups|keys))$|\/(status|attempts|forwarding|ingress|crls|move|notifiers|presence|relays|recent-events|devices|devices\/[^/]+)$/;

let clusterId: string | undefined;
let connected = false;
let flowIndex = 0;
let erasureTimer: ReturnType<typeof setTimeout> | undefined;

/** Replaces all content that this tab has read, because some of it was erased, or may have been. */
function noteErasure(): void {
  erasureTimer ??= setTimeout(() => {
    erasureTimer = undefined;
    connection.erasures++;
    forgetHidden();
    void refreshShown();
  }, ERASURE_BATCH_MS);
}

function receive({ event, id, data }: StreamMessage) {
  if (event === 'silent') {
    connection.polling = true;
    return;
  }
  const body = JSON.parse(data);
  const index = Number(id ?? 0);
  // A new stream may not continue where the previous one ended.
  if (event === 'reset' || (event === 'hello' && connected)) noteErasure();
  connected = true;
  connection.polling = false;
  connection.lostSince = undefined;
  connection.saw(index);
  if (event === 'hello') {
    // A restored cluster restarts its index, which invalidates every index and response in memory.
    if (clusterId && body.cluster && body.cluster !== clusterId) location.reload();
    clusterId = body.cluster ?? clusterId;
    connection.skewMs = body.now_ms - Date.now();
    void compareUi();
    invalidateWhere();
  } else if (event === 'reset') {
    void session.load();
    invalidateWhere();
  } else if (event === 'changed') {
    const changes: Schemas['ChangedPath'][] = body;
    if (changes.some(({ erased }) => erased)) noteErasure();
    invalidateWhere((shown) =>
      changes.some(({ path, below }) => shown === path || (below && shown.startsWith(`${path}/`))),
    );
  } else if (event === 'flow' && index >= flowIndex) {
    flowIndex = index;
    flow.record(body);
  } else if (event === 'cluster') {
    if (body.cluster_id && !hasMajority(body)) connection.staleSince ??= connection.clock;
    if (!connection.paused) read('/cluster', {}).accept({ value: body, index: connection.index });
  }
}

async function lead(stop: AbortSignal, channel?: BroadcastChannel) {
  let heardAt = Date.now();
  const publish = (message: StreamMessage) => {
    if (stop.aborted) return;
    channel?.postMessage(message);
    receive(message);
  };
  // Only users who can read sinks or the cluster receive a message every second or two.
  const expectsMessages = () =>
    !connected || session.maySomewhere('sink:read') || session.may('cluster:read');
  const timer = setInterval(() => {
    if (expectsMessages() && Date.now() - heardAt >= HELLO_TIMEOUT_MS) publish({ event: 'silent', data: '' });
  }, 1000);
  await followStream('/watch', stop, (message) => {
    heardAt = Date.now();
    publish(message);
  });
  clearInterval(timer);
}

let probing = false;

/** Checks whether the quorum is back, which a successful consistent read proves. */
async function probeMajority() {
  if (probing) return;
  probing = true;
  const response = await request('/orgs?limit=1', { timeoutMs: 2 * POLL_INTERVAL_MS }).catch(() => undefined);
  probing = false;
  if (!response || response.status >= 500) return;
  connection.staleSince = undefined;
  invalidateWhere();
}

/** Keeps everything on screen current, until the returned function is called. */
export function startWatching(): () => void {
  const stop = new AbortController();
  const channel = new BroadcastChannel(`peat.watch${ROOT}`);
  channel.onmessage = ({ data }) => receive(data);
  // Web Locks are unavailable over plain HTTP, except on localhost.
  if (navigator.locks) void navigator.locks.request(channel.name, () => lead(stop.signal, channel));
  else whileVisible(stop.signal, lead);

  void flow.load();
  void compareUi();
  const timers = [
    setInterval(compareUi, UI_CHECK_INTERVAL_MS),
    setInterval(() => {
      connection.clock = Date.now() + connection.skewMs;
      if (!connection.paused) connection.now = connection.clock;
      if (connection.staleSince) void probeMajority();
    }, 1000),
    setInterval(() => {
      invalidateWhere((path) => connection.polling || POLLED.test(path));
      if (connection.polling) {
        void flow.load();
        // Without the stream, an erasure would go unnoticed.
        forgetHidden();
      }
      // This finds a changed idle timeout. As a consistent read, it also tells an idle page that the quorum is lost.
      void session.load();
    }, POLL_INTERVAL_MS),
  ];
  return () => {
    stop.abort();
    channel.close();
    timers.forEach(clearInterval);
  };
}

export function togglePause() {
  connection.paused = !connection.paused;
  invalidateWhere();
}
