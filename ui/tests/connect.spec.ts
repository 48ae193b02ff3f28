// From an empty gateway to a delivered document, running each displayed command as it is.

import { readFileSync, readdirSync } from 'node:fs';
import { BINARY, type Cluster, end } from './support/cluster';
import { inspect } from './support/looks';
import { FIELD } from './support/site';
import { expect, test } from './support/test';
import type { User } from './support/user';

const STEPS = ['Enrolled', 'Connected', 'First document', 'First delivery'];

function expectDone({ page }: User, count: number) {
  return expect(page.getByRole('list', { name: 'Progress' }).locator('strong')).toHaveText(
    STEPS.map((step, index) => `${step} (${index < count ? 'done' : 'not yet'})`),
  );
}

async function instructions(user: User, kind: RegExp, submit: string) {
  await user.page.getByRole('radio', { name: kind }).check();
  await user.click(submit);
  await expect(user.page.getByRole('img', { name: /^QR code/ })).toBeVisible();
  return user.page.locator('main pre').innerText();
}

/** Stands in for a device that has the shared key, and dials the peer that the page showed. */
async function emulate(cluster: Cluster, name: string, peer: string, options: string[] = []) {
  const { credentials } = await cluster.api('GET', `${FIELD}/credentials`);
  const flags = ['--name', name, '--credentials', '-', '--peer', peer, '--rate', '2', ...options];
  const node = cluster.run(name, [BINARY, 'mesh-node', ...flags]);
  node.stdin?.end(credentials);
  return node;
}

test('the first steps lead to a delivered document, with each kind of device', async ({
  user,
  spare,
  page,
}) => {
  await spare.found(1);
  await user.enter(spare);
  await user.act('New organization', { ID: 'acme' });
  await user.act('New formation', { ID: 'field' });
  await user.act('New sink');
  await user.click(user.link('Connect a device'));
  await expect(user.field('Device name')).toHaveValue('unit-1');
  await inspect(user, 'connect');

  const demo = await instructions(user, /^Demo node/, 'Get the command');
  await expectDone(user, 0);
  const unit = spare.startOnDevice('unit-1', demo);
  await expectDone(user, 4);
  await end(unit);
  const sink = `${spare.directory}/node-1/sinks/acme/events`;
  const files = readdirSync(sink).filter((file) => file.endsWith('.ndjson'));
  expect(readFileSync(`${sink}/${files[0]}`, 'utf8')).toContain('"received_from":"unit-1"');
  await inspect(user, 'connect-done');
  const stored = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, location.href]));
  expect(stored).not.toContain('peat_join');

  await user.click('Connect another device');
  await expect(user.field('Device name')).toHaveValue('unit-2');
  const command = await instructions(user, /^peat-node/, 'Get the command');
  const flags = await spare.shell(
    'peat-gateway formation credentials field --org acme --name unit-2 --peat-node flags',
  );
  expect(command).toBe(`peat-node ${flags.stdout.trim()}`);
  // The first device's documents and deliveries don't count for this one.
  await expectDone(user, 1);
  const peer = command.split('--peer=')[1].split(' ')[0];
  const sidecar = await emulate(spare, 'unit-2', peer);
  await expectDone(user, 4);
  await end(sidecar);

  await user.click('Connect another device');
  const toml = await instructions(user, /^peat-protocol/, 'Get the configuration');
  const [id, address] = peer.split('@');
  expect(toml).toContain(`node_id = "${id}"\naddresses = ["${address}"]`);
  await emulate(spare, 'tablet', peer, ['--like', 'peat-protocol']);
  await user.sees('The device has no certificate');
  await expectDone(user, 0);
  await inspect(user, 'connect-rejected');

  const other = await page.context().newPage();
  await other.goto(`${spare.url}/_/`);
  await other.getByRole('link', { name: /is incomplete.*without a valid certificate/ }).click();
  await expect(other.getByText('The device has no certificate')).toBeVisible();
  await other.close();

  await user.click('Admit as unit-3');
  await expectDone(user, 4);

  await user.jump(`${FIELD}/certificates`);
  const cells = (name: string) => user.row(name).locator('td');
  await expect(cells('unit-3')).toContainText(['valid', 'now', /^\s*\d+\s*$/, 'never']);
  await expect(cells('unit-1')).toContainText(['valid', /\d|unknown/, /in \d+ d/]);
  await inspect(user, 'fleet');

  await user.click(user.link(/^Overview/));
  await user.sees('Organizations');
  await expect(page.getByText('Getting started')).toBeHidden();
});
