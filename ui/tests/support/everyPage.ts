// The tests of rules that hold for every page. The pages come from the routes, so a new one can't be forgotten.

import { globSync } from 'node:fs';
import { dirname } from 'node:path';
import { type Page, expect } from '@playwright/test';
import { type Cluster, eventually } from './cluster';
import { enrollDevice, foundFleet } from './fleet';
import { FIELD } from './site';

export const KEY = 'units:drone-1';
/** These only redirect. */
const REDIRECTS = ['/login', '/[section=section]'];

/** Starts a cluster with a connected device, its document and a sink. Returns the device and every page's path. */
export async function fleetWithPages(cluster: Cluster, document: object, size = 1) {
  await foundFleet(cluster, {}, size);
  const { sink_id } = await cluster.api('POST', '/orgs/acme/sinks', { sink_type: { File: { name: 'all' } } });
  const drone = await enrollDevice(cluster, 'drone-1');
  drone.write(KEY, document);
  await eventually(async () => {
    const { events } = await cluster.api('GET', `/orgs/acme/sinks/${sink_id}/recent-events`);
    expect(events).toContainEqual(expect.objectContaining({ document_id: KEY }));
  });
  const values: Record<string, string> = {
    org_id: 'acme',
    app_id: 'field',
    sink_id,
    device: 'drone-1',
    node_id: 'drone-1',
    document_id: KEY,
  };
  const routes = globSync('**/+page.svelte', { cwd: 'src/routes' })
    .map((file) => `/${dirname(file)}`.replace('/.', '/'))
    .filter((route) => !REDIRECTS.includes(route));
  const paths = [
    ...routes.map((route) =>
      route.replace('members/[node_id]', 'members/node-1').replace(/\[(\w+)\]/g, (_, name) => values[name]),
    ),
    ...['json', 'changes', 'versions', 'compare', 'deliveries'].map(
      (tab) => `${FIELD}/documents/${KEY}?tab=${tab}`,
    ),
    `${FIELD}/map?unit=${KEY}`,
  ];
  expect(paths.length).toBeGreaterThan(50);
  return { drone, paths: paths.sort() };
}

/** Opens a page without loading the UI again, and without any input. Returns its text once it has loaded. */
export async function turnTo(page: Page, path: string): Promise<string> {
  await page.evaluate((href) => {
    const link = document.body.appendChild(Object.assign(document.createElement('a'), { href }));
    link.click();
    link.remove();
  }, `/_${path}`);
  await page.waitForURL((url) => decodeURIComponent(url.href).endsWith(path));
  await expect(page.locator('[aria-busy=true]'), path).toHaveCount(0);
  return page.locator('main').innerText();
}
