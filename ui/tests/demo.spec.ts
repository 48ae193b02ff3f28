// Walks through `peat-gateway dev` as the README describes it.

import { readFileSync, readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { BINARY, type Cluster, end, eventually, freePort } from './support/cluster';
import { inspect } from './support/looks';
import { groundAt } from './support/map';
import { expect, test } from './support/test';

const DEVICES = 12;
const FIELD = '/orgs/demo/formations/field';

/** Returns the first of three consecutive free ports. */
async function freePorts(): Promise<number> {
  const [first, , last] = [await freePort(), await freePort(), await freePort()];
  return last === first + 2 ? first : freePorts();
}

async function startDemo(cluster: Cluster) {
  const [port, data] = [await freePorts(), `${cluster.directory}/demo`];
  const child = cluster.run('demo', [BINARY, 'dev', '--plain', '--data', data, '--port', String(port)], {
    PEAT_UI_DIR: resolve('dist/site'),
  });
  const lines: string[] = [];
  createInterface(child.stdout!).on('line', (line) => lines.push(line));
  const prints = (pattern: RegExp) =>
    eventually(async () => expect(lines.join('\n')).toMatch(new RegExp(pattern, 'm')));
  cluster.url = `http://127.0.0.1:${port}`;
  return {
    prints,
    /** Types a command, and waits for its response among the lines that follow. */
    async type(command: string, response: RegExp) {
      lines.length = 0;
      child.stdin!.write(`${command}\n`);
      await prints(response);
    },
    /** Returns the numbers of a device's writes that are in the file sink. */
    delivered(device: string): Set<number> {
      const events = readdirSync(`${data}/sink`, { recursive: true, encoding: 'utf8' })
        .filter((name) => name.endsWith('.ndjson'))
        .flatMap((name) => readFileSync(`${data}/sink/${name}`, 'utf8').split('\n').slice(0, -1))
        .map((line) => JSON.parse(line))
        .filter(({ document_id }) => document_id === `units:${device}`);
      const patches: { path: string[]; value: number }[] = events.flatMap(({ patches }) => patches);
      return new Set(patches.filter(({ path }) => path[0] === 'sequence').map(({ value }) => value));
    },
    stop: () => end(child, 'SIGTERM'),
  };
}

test('the demo shows a fleet, and loses nothing when a link is cut and the leader is killed', async ({
  user,
  spare,
  page,
}) => {
  const demo = await startDemo(spare);
  try {
    await demo.prints(/^fleet: written/);
    await page.goto(`${spare.url}/_/`);
    const devices = page.getByRole('table', { name: 'Devices' }).locator('[data-row]');
    const device = (name: string) => devices.filter({ has: page.locator('.first', { hasText: name }) });
    await expect(devices).toHaveCount(DEVICES + 1);
    await expect(device('truck-4')).toContainText('not enrolled');
    await expect(device('truck-1')).toContainText(/\sconnected/);
    await expect(device('team-1')).toContainText(/relayed.*relay-1/s);
    // The device becomes overdue during the next steps.
    await demo.type('c', /cut the link of truck-1/);
    await inspect(user, 'demo-overview');

    await user.click(user.link('Map'));
    await user.sees(`${DEVICES} documents on the map`);
    await expect(page.locator('.tail[points*=" "]')).toHaveCount(DEVICES);
    // The fleet is on an island.
    const grounds = () => Promise.all([-480, -100, 480].map((eastPx) => groundAt(page, eastPx)));
    await expect.poll(grounds).toEqual(['sea', 'land', 'sea']);
    await expect(page.getByText('No document has')).toBeHidden();
    await user.fill('Filter', 'battery < 20');
    await page.keyboard.press('Enter');
    await user.sees(/^\s*[1-9] documents? on the map/);

    await page.keyboard.press('Control+k');
    await user.fill('Jump to', 'Hawk');
    await user.click(page.getByRole('option', { name: /^Hawk callsign of units:drone-1/ }));
    await expect(page.locator('.selected')).toContainText('Hawk');
    await expect(user.link('Device drone-1')).toBeVisible();
    await user.sees(/Its trail has \d+ positions/);
    await page.getByRole('slider', { name: 'Time' }).fill('450');
    await page.waitForURL(/at=/);
    await user.sees(`${DEVICES} documents on the map`);
    const past = `${FIELD}/documents/units:drone-1?at=${new URL(page.url()).searchParams.get('at')}`;
    const { content } = await spare.api('GET', past, undefined, '');
    await expect(page.locator('dt:text-is("sequence") + dd')).toHaveText(String(content.sequence));
    await user.click('Now');
    await expect(user.row('units:truck-1')).toContainText('silent');
    await inspect(user, 'demo-map');

    const sequence = async () =>
      (await spare.api('GET', `${FIELD}/documents/units:truck-1`, undefined, '')).content.sequence;
    const beforeOutage = await sequence();
    await user.click(user.link(/^Overview/));
    await expect(device('truck-1')).toContainText('silent');
    await demo.type('k', /^killed .*, the leader/);
    await demo.type('c', /restored the link of truck-1/);
    await demo.prints(/ dead.* leader term| leader term.* dead/);
    // The page works even if the killed node was serving it.
    await expect(device('truck-1')).toContainText(/\sconnected/);
    await demo.type('r', /restarted/);

    await expect.poll(sequence).toBeGreaterThan(beforeOutage + 10);
    const written = Array.from({ length: await sequence() }, (_, index) => index + 1);
    await expect.poll(() => [...demo.delivered('truck-1')]).toEqual(expect.arrayContaining(written));
    await demo.type('', /^fleet: .*, lost 0$/);
  } finally {
    await demo.stop();
  }
});
