import { test as base, expect } from '@playwright/test';
import { Cluster } from './cluster';
import { Site } from './site';
import { User } from './user';

export { expect };

/** Skips a test whose dependency is unavailable on this machine, and reports it. */
export function needs(present: unknown, part: string) {
  if (!present) console.log(`NOT RUN: ${test.info().title}: it needs ${part}`);
  test.skip(!present);
}

export const test = base.extend<
  { user: User; spare: Cluster; site: Site },
  { workerSite: Site; siteGroup: string }
>({
  /** Tests of different groups run in different workers, and so never share a site. */
  siteGroup: ['shared', { scope: 'worker', option: true }],

  workerSite: [
    async ({}, use) => {
      const site = new Site();
      try {
        await site.open();
        await use(site);
      } finally {
        await site.stop();
      }
    },
    { scope: 'worker', timeout: 300_000 },
  ],

  site: async ({ workerSite }, use) => {
    await workerSite.tidy();
    await use(workerSite);
  },

  /** A dedicated cluster, which the test bootstraps itself. */
  spare: async ({}, use) => {
    const cluster = new Cluster();
    await use(cluster);
    await cluster.stop();
  },

  /** Fails the test on any console error, including CSP violations, and on any cross-origin request. */
  user: async ({ page }, use) => {
    const faults: string[] = [];
    page.on('pageerror', (error) => faults.push(String(error.stack)));
    // The browser logs every rejected or failed request, even though the UI handles it.
    page.on('console', (message) => {
      if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
        faults.push(message.text());
    });
    // The page's URL may have changed by the time a request is reported.
    const visited = new Set<string>();
    page.on('request', (request) => {
      const { origin } = new URL(request.url());
      if (request.isNavigationRequest()) visited.add(origin);
      else if (!visited.has(origin)) faults.push(`request to ${request.url()}`);
    });
    await use(new User(page));
    expect(faults).toEqual([]);
  },
});
