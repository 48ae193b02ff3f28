/** What this tab knows about its way to the gateway. */
class Connection {
  /** The highest log index seen. Each request demands it, so that no view goes back in time. */
  index = 0;
  /** The gateway's clock minus the browser's. */
  skewMs = 0;
  /** The gateway's time, advanced each second. */
  now = $state(Date.now());
  /** Since when no node answers. */
  lostSince = $state<number>();
  /** Since when reads are not confirmed by a majority. */
  staleSince = $state<number>();
  /** Whether the stream is silent, so that the page asks periodically instead. */
  polling = $state(false);
  /** Whether the person has stopped all motion. */
  paused = $state(false);
  /** Counts this tab's writes. A table that holds its order still shows their effect at once. */
  writes = $state(0);
  /** Resolves once the person has signed in again after a 401. */
  signInAgain?: () => Promise<void>;

  saw(index: number) {
    if (index > this.index) this.index = index;
  }

  /** Says whether a trouble has lasted longer than a failover does. */
  lasts(since: number | undefined): since is number {
    return since !== undefined && this.now - since >= 3000;
  }
}

export const connection = new Connection();
