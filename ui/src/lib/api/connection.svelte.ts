import { untrack } from 'svelte';

/** A problem that is shorter than this may be a failover. */
export const FAILOVER_MS = 3000;

/** The state of this tab's connection to the gateway. */
class Connection {
  /** The highest log index seen. Each request requires it, which keeps reads monotonic. */
  index = 0;
  /** The gateway's clock minus the browser's. */
  skewMs = 0;
  /** The gateway's time, advanced each second. */
  clock = $state(Date.now());
  /** The time that the page shows, which stops during a pause. */
  now = $state(Date.now());
  /** When the gateway became unreachable. */
  lostSince = $state<number>();
  /** When reads stopped being confirmed by a quorum. */
  staleSince = $state<number>();
  /** Whether the page is polling because the stream is silent. */
  polling = $state(false);
  /** Whether the user has paused live updates. */
  paused = $state(false);
  /** Counts this tab's writes, so that a table with a frozen order still shows their effect immediately. */
  writes = $state(0);
  /** Changes when documents may have been erased. Whatever keeps content outside the cache then reads it again. */
  erasures = $state(0);
  /** Whether the session has ended while the page was open. */
  ended = $state(false);
  #awaitingSignIn: (() => void)[] = [];

  /** Whether the data on screen may be outdated, so that nothing may be shown as healthy. */
  uncertain = $derived(this.lasts(this.staleSince) || this.lasts(this.lostSince));

  /** What has to happen before a request can succeed, if anything. */
  get outage(): string | undefined {
    if (this.lasts(this.lostSince)) return 'a node responds';
    return this.lasts(this.staleSince) ? 'the cluster regains quorum' : undefined;
  }

  /** Resolves immediately, unless the session has ended. */
  async signedIn(): Promise<void> {
    if (untrack(() => this.ended)) await new Promise<void>((resolve) => this.#awaitingSignIn.push(resolve));
  }

  /** Releases the requests that have waited for a sign-in. */
  resume(): void {
    this.ended = false;
    for (const resolve of this.#awaitingSignIn.splice(0)) resolve();
  }

  saw(index: number) {
    if (index > this.index) this.index = index;
  }

  /** Returns whether a problem has lasted longer than a failover takes. */
  lasts(since: number | undefined): since is number {
    return since !== undefined && this.clock - since >= FAILOVER_MS;
  }
}

export const connection = new Connection();
