// Cache of the resources on screen, keyed by URL. Reading a resource in a component subscribes to it, and the
// watch stream invalidates it.

import { createSubscriber } from 'svelte/reactivity';
import { type Reply, getReply } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import { type AnswerOf, type PathOf, type QueryOf, type Route, urlOf } from '#lib/api/routes.ts';

/** Minimum interval between refreshes of a resource, per loaded page. */
const REFRESH_GAP_MS = 1000;
/** Maximum number of 100-row pages. Beyond this, a list prompts for a narrower filter. */
const PAGES_MAX = 100;
/** Maximum number of cached resources. Beyond this, the oldest that are not on screen are evicted. */
const RESOURCES_MAX = 300;

const resources = new Map<string, Resource<unknown>>();

export class Resource<T> {
  #reply?: Reply<T>;
  #problem?: Problem;
  #pages = 1;
  #askedAt = 0;
  #timer?: ReturnType<typeof setTimeout>;
  #loading: Promise<void> = Promise.resolve();
  #queued = false;
  #notify?: () => void;
  #subscribe = createSubscriber((notify) => {
    this.#notify = notify;
    resources.set(this.url, this);
    void this.refresh();
    return () => (this.#notify = undefined);
  });

  constructor(readonly url: string) {}

  get data() {
    this.#subscribe();
    return this.#reply?.value;
  }

  get problem() {
    this.#subscribe();
    return this.#problem;
  }

  get hasMore() {
    this.#subscribe();
    return !!this.#reply?.next;
  }

  get total() {
    this.#subscribe();
    return this.#reply?.total;
  }

  get full() {
    this.#subscribe();
    return this.#pages >= PAGES_MAX;
  }

  get shown() {
    return !!this.#notify;
  }

  /** Stores a response, unless a newer one is already shown. */
  accept(reply: Reply<T>) {
    if (reply.index >= (this.#reply?.index ?? 0)) this.#reply = reply;
    this.#problem = undefined;
    this.#notify?.();
  }

  /** Drops the response from memory. */
  forget(): void {
    this.#reply = undefined;
    resources.delete(this.url);
  }

  /** Schedules a refresh. A pause doesn't stop the retry of a failed one, which may have to replace erased content. */
  invalidate() {
    this.#timer ??= setTimeout(
      () => {
        this.#timer = undefined;
        if (this.shown && (!connection.paused || this.#problem)) void this.refresh();
      },
      this.#askedAt + REFRESH_GAP_MS * this.#pages - Date.now(),
    );
  }

  /** Refetches as soon as the in-flight request has finished. */
  refresh(): Promise<void> {
    if (this.#queued) return this.#loading;
    this.#queued = true;
    return this.#enqueue(async () => {
      this.#queued = false;
      this.#askedAt = Date.now();
      return this.#extend(await getReply<T>(this.url), this.#pages - 1);
    });
  }

  more(): Promise<void> {
    this.#pages++;
    return this.#enqueue(async () => this.#reply && this.#extend(this.#reply, 1));
  }

  async #extend(reply: Reply<T>, pages: number): Promise<Reply<T>> {
    for (; pages > 0 && reply.next; pages--) {
      const following = await getReply<T>(reply.next);
      reply = { ...following, value: [reply.value, following.value].flat() as T };
    }
    return reply;
  }

  #enqueue(load: () => Promise<Reply<T> | undefined>) {
    this.#loading = this.#loading.then(load).then(
      (reply) => reply && this.accept(reply),
      (error) => {
        this.#problem = Problem.from(error);
        // Keep stale data during an outage, but not after a deletion or a loss of permission.
        if (this.#problem.transient || this.#problem.status === 429) this.invalidate();
        else this.#reply = undefined;
        this.#notify?.();
      },
    );
    return this.#loading;
  }
}

/** Returns the live resource of a route. */
export function read<R extends Route<'get'>>(route: R, path: PathOf<R>, query?: QueryOf<R>) {
  const url = urlOf(route, path, query);
  if (!resources.has(url)) {
    const unused = resources.size >= RESOURCES_MAX && [...resources.values()].find(({ shown }) => !shown);
    if (unused) resources.delete(unused.url);
    resources.set(url, new Resource(url));
  }
  return resources.get(url) as Resource<AnswerOf<R>>;
}

/** Schedules a refresh of every resource on screen whose path is affected. */
export function invalidateWhere(affected: (path: string) => boolean = () => true) {
  for (const resource of resources.values())
    if (resource.shown && affected(resource.url.split('?')[0])) resource.invalidate();
}

/** Drops every response that is not on screen. */
export function forgetHidden(): void {
  for (const resource of resources.values()) if (!resource.shown) resource.forget();
}

/** Reads everything on screen again, even if updates are paused or a table is frozen. */
export async function refreshShown() {
  await Promise.all(
    [...resources.values()]
      .filter(({ shown }) => shown)
      .map((resource) => resource.refresh().then(() => connection.writes++)),
  );
}
