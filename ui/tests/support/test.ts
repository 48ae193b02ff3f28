import { test as base, expect } from '@playwright/test';
import { Cluster } from './cluster';
import { Site } from './site';
import { User } from './user';

export { expect };

/** Ends a test whose part can't be had on this machine, and says so. */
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

  /** A cluster of the test's own, which the test founds. */
  spare: async ({}, use) => {
    const cluster = new Cluster();
    await use(cluster);
    await cluster.stop();
  },

  /** An error in the console, which includes policy violations, or a request to another origin fails the test. */
  user: async ({ page }, use) => {
    const faults: string[] = [];
    page.on('pageerror', (error) => faults.push(String(error.stack)));
    // The browser logs each refused or lost request, which the UI handles.
    page.on('console', (message) => {
      if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
        faults.push(message.text());
    });
    // The page's own address may have changed by the time that a request is reported.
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
