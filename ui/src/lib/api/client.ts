// Each request may reach a different node, and any node may fail. Reads require the highest index seen so
// far. Writes are retried with the same idempotency key until their outcome is known.

import { FAILOVER_MS, connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import { type RequestOptions, endsSession, request } from '#lib/api/request.ts';
import {
  type AnswerOf,
  type BodyOf,
  type Method,
  type PathOf,
  type QueryOf,
  type Route,
  type Schemas,
  urlOf,
} from '#lib/api/routes.ts';
import { parseJson } from '#lib/text/json.ts';

const RETRY_DELAY_MS_MIN = 200;
const RETRY_DELAY_MS_MAX = 5000;
const WRITE_PATIENCE_MS = 60_000;
const READ_TRIES_MAX = 4;
const ANSWER_TIMEOUT_MS = 35_000;
/** How often a pending read checks whether it is waiting for a quorum that the node has lost. */
const QUORUM_CHECK_MS = 500;

export interface Reply<T> {
  value: T;
  index: number;
  next?: string;
  /** The number of rows on all pages, if it was requested. */
  total?: number;
}

export function delay(ms: number) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export function retryDelayMs(tries: number): number {
  return Math.min(RETRY_DELAY_MS_MIN * 2 ** (tries - 1), RETRY_DELAY_MS_MAX);
}

async function attempt<T>(
  url: string,
  init: RequestOptions,
): Promise<Reply<T> | { problem: Problem; waitMs: number }> {
  const headers = new Headers(init.headers);
  headers.set('x-peat-ui', '1');
  // Without a quorum, a node can't catch up. The cache then drops responses older than what it has.
  if (connection.index && !connection.staleSince) headers.set('x-peat-min-index', String(connection.index));
  try {
    const response = await request(url, { timeoutMs: ANSWER_TIMEOUT_MS, ...init, headers });
    if (!response.ok)
      return {
        problem: await Problem.ofResponse(response),
        waitMs: Number(response.headers.get('retry-after')) * 1000 || 0,
      };
    const text = await response.text();
    const index = Number(response.headers.get('x-peat-index'));
    connection.saw(index);
    connection.lostSince = undefined;
    return {
      value: text ? parseJson(text) : undefined,
      index,
      next: response.headers.get('link')?.match(/<([^>]+)>; rel="next"/)?.[1],
      total: response.headers.has('x-peat-total') ? Number(response.headers.get('x-peat-total')) : undefined,
    };
  } catch {
    return {
      problem: new Problem(0, 'unreachable', 'The gateway is not responding. Check your network connection.'),
      waitMs: 0,
    };
  }
}

/** Returns whether to retry a rejected request: after signing in again, or on a node with a newer build. */
async function recovers(problem: Problem, url: string, tries: number): Promise<boolean> {
  if (endsSession(url, problem.status)) {
    await connection.signedIn();
    return true;
  }
  return problem.needsUpgrade && tries < READ_TRIES_MAX;
}

let quorumCheck: Promise<void> | undefined;

async function checkQuorum() {
  const health: Partial<Schemas['HealthView']> = await request('/health', { timeoutMs: FAILOVER_MS })
    .then((response) => response.json())
    .catch(() => ({}));
  // A node reports this only after several election timeouts. With an older build, the read times out instead.
  if (health.leaderless) connection.staleSince ??= connection.clock - FAILOVER_MS;
  quorumCheck = undefined;
}

/** Waits for a consistent read. Gives up if the quorum is lost, which the read would report only after 5 s. */
async function unlessQuorumIsLost<T>(read: Promise<T>): Promise<T | undefined> {
  for (;;) {
    const result = await Promise.race([read, delay(QUORUM_CHECK_MS).then(() => undefined)]);
    if (result) return result;
    if (!connection.staleSince) await Promise.race([read, (quorumCheck ??= checkQuorum())]);
    if (connection.staleSince) return undefined;
  }
}

/** Reads a URL. If no quorum confirms the read, falls back to a stale read and records when that began. */
export async function getReply<T>(url: string, { isActivity = false } = {}): Promise<Reply<T>> {
  const began = connection.clock;
  let unconfirmed = false;
  for (let tries = 1; ; tries++) {
    const target = new URL(url, location.origin);
    const stale: boolean = unconfirmed || !!connection.staleSince;
    if (stale) target.searchParams.set('consistency', 'stale');
    const read = attempt<T>(target.pathname + target.search, { isActivity });
    const result: Awaited<typeof read> | undefined = await (stale ? read : unlessQuorumIsLost(read));
    if (!result) continue;
    if ('value' in result) {
      if (unconfirmed) connection.staleSince ??= connection.clock;
      return result;
    }
    const problem: Problem = result.problem;
    if (await recovers(problem, url, tries)) continue;
    // An older node lacks these parameters, and no node counts a very long list. The rows are still of use.
    const optional = ['key_count', 'total'].find((name) => target.searchParams.has(name));
    if (problem.code === 'invalid_query' && optional) {
      target.searchParams.delete(optional);
      return getReply(target.pathname + target.search, { isActivity });
    }
    if (problem.code === 'unreachable') connection.lostSince ??= began;
    if (!problem.transient || tries >= READ_TRIES_MAX) throw problem;
    unconfirmed ||= problem.code === 'unavailable';
    await delay(retryDelayMs(tries));
  }
}

/** Reads once, bypassing the cache. Used for secrets, and for reads that are too costly to repeat. */
export async function readOnce<R extends Route<'get'>>(route: R, path: PathOf<R>, query?: QueryOf<R>) {
  return (await getReply<AnswerOf<R>>(urlOf(route, path, query))).value;
}

/** Posts a file once. There is no timeout, because the file may be large. */
export async function upload<R extends Route<'post'>>(route: R, path: PathOf<R>, file: File) {
  const result = await attempt<AnswerOf<R, 'post'>>(urlOf(route, path), {
    method: 'POST',
    headers: { 'content-type': 'application/octet-stream' },
    body: file,
    timeoutMs: undefined,
  });
  if ('problem' in result) throw result.problem;
  return result.value;
}

interface WriteOptions<Content, Parameters> {
  body?: Content;
  query?: Parameters;
  /** The write is rejected if the object's current revision differs. */
  revision?: number;
  /** Recorded in the audit log. */
  reason?: string;
  bearer?: string;
  /** False for a request that must not be repeated, or that nobody should wait for. */
  isRetried?: boolean;
}

/** Sends a write that takes effect at most once. Throws after a minute without a definite response. */
export async function send<M extends Method, R extends Route<M>>(
  method: M,
  route: R,
  path: PathOf<R>,
  { body, query, revision, reason, bearer, isRetried = true }: WriteOptions<BodyOf<R, M>, QueryOf<R, M>> = {},
): Promise<AnswerOf<R, M>> {
  const url = urlOf(route, path, query);
  // `randomUUID` is unavailable over plain HTTP.
  const headers = new Headers({ 'idempotency-key': crypto.getRandomValues(new Uint32Array(4)).join('-') });
  if (body) headers.set('content-type', 'application/json');
  if (revision !== undefined) headers.set('if-match', `"${revision}"`);
  if (reason) headers.set('x-peat-reason', encodeURIComponent(reason));
  if (bearer) headers.set('authorization', `Bearer ${bearer}`);

  let deadline = Date.now() + WRITE_PATIENCE_MS;
  let mayHaveHappened = false;
  for (let tries = 1; ; tries++) {
    const result = await attempt<AnswerOf<R, M>>(url, {
      method: method.toUpperCase(),
      headers,
      body: JSON.stringify(body),
    });
    if ('value' in result) return result.value;
    const { problem, waitMs } = result;
    if (await recovers(problem, url, tries)) {
      deadline = Date.now() + WRITE_PATIENCE_MS;
      continue;
    }
    if (!problem.transient) throw problem;
    mayHaveHappened ||= problem.status !== 503 || problem.code === 'unreachable';
    const pauseMs = Math.max(waitMs, retryDelayMs(tries));
    if (!isRetried || Date.now() + pauseMs > deadline) {
      throw mayHaveHappened
        ? new Problem(
            504,
            'unknown_outcome',
            'The outcome of this request is unknown. Check the audit log before you retry.',
            problem.requestId,
          )
        : problem;
    }
    await delay(pauseMs);
  }
}
