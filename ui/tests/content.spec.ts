import { writeFileSync } from 'node:fs';
import { BINARY, end, eventually, freePort } from './support/cluster';
import type { Site } from './support/site';
import { expect, test } from './support/test';

/** Creates a formation that dials the named devices. A started device writes what the test gives it. */
async function formationOf(site: Site, org_id: string, names: string[]) {
  const path = `/orgs/${org_id}/formations/hill`;
  const addresses = new Map<string, string>();
  for (const name of names) addresses.set(name, `127.0.0.1:${await freePort()}`);
  const static_peers = [...addresses].map((peer) => peer.join('@'));
  await site.api('POST', `/orgs/${org_id}/formations`, { app_id: 'hill', static_peers });
  const file = `${site.directory}/${org_id}.credentials`;
  writeFileSync(file, (await site.api('GET', `${path}/credentials`)).credentials, { mode: 0o600 });
  const start = (name: string) => {
    const options = ['--name', name, '--bind', addresses.get(name)!, '--credentials', file];
    const node = site.run(name, [BINARY, 'mesh-node', ...options, '--stdin', '--history', 'fresh']);
    const write = (key: string, json: string) => node.stdin!.write(`{"key":"${key}","json":${json}}\n`);
    return { write, stop: () => end(node, 'SIGTERM') };
  };
  return { path, start };
}

test('a device shows its link, and waits for its budget', async ({ user, site }) => {
  const org = await site.organization();
  const { path, start } = await formationOf(site, org, ['north']);
  await user.enter(site, path);
  await user.click('Set budget…');
  await user.fill('Traffic per hour', '0');
  await user.click('Save');
  await eventually(async () => expect((await site.api('GET', `${path}/links/budget`)).hourly_bytes).toBe(0));
  const north = start('north');
  north.write('cells:alpha', '{"weight":1}');
  await user.sees("this hour's budget is spent");
  await expect(user.row('checking')).toContainText(/KiB.*\sms,.*%\sloss, 0\sreconnects/s);
  await user.click('Set budget…');
  await user.fill('Traffic per hour', '');
  await user.click('Save');
  await expect(user.row('checking')).toHaveCount(0);
  await expect(user.row('connected')).toHaveCount(1);
  await user.click('Check all now');
  await user.sees('Check requested.');
  await north.stop();
  await expect(user.row('disconnected')).toHaveCount(1);
});

test('a diverged document is marked and shows each version until the devices agree', async ({
  user,
  site,
  page,
}) => {
  const org = await site.organization();
  const { path, start } = await formationOf(site, org, ['north', 'south']);
  const north = start('north');
  north.write('cells:alpha', '{"weight":73314510714175489}');
  north.write('cells:beta', '{"weight":1}');
  await user.enter(site, `${path}/documents`);
  await expect(user.row('cells:')).toHaveCount(2);
  const south = start('south');
  south.write('cells:alpha', '{"weight":73314510714175491}');
  await expect(user.row('cells:alpha')).toContainText('Diverged');
  await expect(user.row('cells:beta')).not.toContainText('Diverged');
  await user.fill('Show', 'diverged only');
  await expect(user.row('cells:')).toHaveCount(1);
  await user.sees('1 diverged');

  const command = async (words: string) =>
    (await site.shell(`peat-gateway document ${words} --org ${org}`)).stdout;
  expect(await command('list hill --diverged')).toMatch(/^DOCUMENT .* DIVERGED\ncells:alpha .*\n$/);
  const printed = await command('get hill cells:alpha');
  const versions: { current: boolean; held_by: string[] }[] = JSON.parse(printed).versions;
  expect(versions.map(({ current, held_by }) => [current, held_by.length])).toEqual([
    [true, 1],
    [false, 1],
  ]);
  expect((await site.api('GET', `/orgs/${org}/journal`)).at(-1)).toMatchObject({ diverged: true, versions });

  await user.click(user.link('cells:alpha'));
  await expect(page.getByRole('region', { name: 'Current version' })).toContainText(versions[0].held_by[0]);
  await expect(page.getByRole('region', { name: 'Version 2' })).toContainText(versions[1].held_by[0]);
  for (const weight of ['73314510714175489', '73314510714175491']) {
    expect(printed).toContain(weight);
    await expect(page.locator('pre', { hasText: weight })).toBeVisible();
  }

  for (const device of [north, south]) device.write('cells:alpha', '{"weight":2}');
  await expect(page.getByRole('region', { name: 'Current version' })).toHaveCount(0);
  await expect(user.row('cells:')).toHaveCount(0);
  await Promise.all([north.stop(), south.stop()]);
});

test('an operator ends a divergence that the overview counts, and erases the document', async ({
  user,
  site,
  page,
}) => {
  const org = await site.organization();
  const { path, start } = await formationOf(site, org, ['north', 'south']);
  const north = start('north');
  north.write('cells:alpha', '{"side":"north"}');
  await eventually(async () => expect(await site.api('GET', `${path}/documents`)).toHaveLength(1));
  const south = start('south');
  south.write('cells:alpha', '{"side":"south"}');
  await user.enter(site);
  await user.click(page.getByText(`1 document is diverged in ${org}/hill`));
  await user.click(user.link('cells:alpha'));
  await user.act('Keep this version…', {});
  await expect(page.getByRole('region', { name: 'Current version' })).toHaveCount(0);
  await user.act('Erase…', { Reason: 'spill' });
  await user.sees('It was erased.');
  await Promise.all([north.stop(), south.stop()]);
});

test('policies are suggested for a new formation, and edited in order', async ({ user, site }) => {
  const org = await site.organization();
  const path = `/orgs/${org}/formations/hill`;
  const stored = async () => (await site.api('GET', `${path}/policies`)).policies;
  await user.enter(site, `/orgs/${org}`);
  await user.act('New formation', {
    ID: 'hill',
    Policy: 'Open',
    "Use Peat's default collection policies (recommended)": 'on',
  });
  await user.click(user.link('Policies'));
  await expect(user.row('beacons')).toContainText('after 1 hour');
  await user.act('New policy', {
    Collection: 'nats.*',
    'Expire after': '10 min',
    'Version fields': 'seq, at',
  });
  await expect(user.row('nats.*')).toContainText('after 10 minutes');
  expect((await stored()).slice(-2)).toEqual([
    { collection: 'nats.*', expire_after_ms: 600_000, version_fields: ['seq', 'at'] },
    { collection: '*', soft_delete: true },
  ]);
  await user.row('beacons').getByRole('button', { name: 'Remove…' }).click();
  await user.submit();
  await expect(user.row('beacons')).toHaveCount(0);
});

test('an application key, a decrypting sink and an audit retention are set up', async ({ user, site }) => {
  const org = await site.organization();
  const { path } = await formationOf(site, org, []);
  const sink = await site.api('POST', `/orgs/${org}/sinks`, { sink_type: { File: { name: 'plain' } } });
  await user.enter(site, `${path}/policies`);
  await user.act('Set key…', { Key: Buffer.alloc(32).toString('base64') });
  await user.sees('A key is stored.');
  await user.act('Remove key…');
  await user.sees('No key is stored.');
  await user.enter(site, `/orgs/${org}/sinks/${sink.sink_id}/settings`);
  await user.click('Decode…');
  await user.fillAll({ 'Decrypt values with the application key': 'on' });
  await user.click('Save');
  await user.sees('This delivers decrypted content.');
  await user.click('Save anyway');
  await user.sees('Encrypted values are decrypted.');
  await user.enter(site, `/orgs/${org}/audit`);
  await user.act('Retention…', { 'Keep entries for': '400 d' });
  await user.sees('Entries are kept for 400 days.');
});

test('a formation over its document quota shows as incomplete, also on the overview', async ({
  user,
  site,
  page,
}) => {
  const org_id = site.name('team');
  await site.api('POST', '/orgs', {
    org_id,
    display_name: org_id,
    quotas: { max_documents_per_formation: 1 },
  });
  const { path, start } = await formationOf(site, org_id, ['north']);
  const north = start('north');
  try {
    north.write('cells:alpha', '{}');
    await eventually(async () => expect(await site.api('GET', `${path}/documents`)).toHaveLength(1));
    await user.enter(site, path);
    const completeness = page.getByRole('region', { name: 'Completeness' });
    await expect(completeness.getByText('Complete', { exact: true })).toBeVisible();
    north.write('cells:beta', '{}');
    await expect(completeness).toContainText('Incomplete: 1 gap');
    await expect(user.row('cells:beta')).toContainText('quota');

    await user.enter(site);
    await user.sees(`Formation ${org_id}/hill is incomplete`);
    await user.sees(`Formation ${org_id}/hill is at or near its quota of documents`);
    await expect(page.getByText('Nothing needs attention.')).toHaveCount(0);
  } finally {
    // An incomplete formation would show on the overview of later tests.
    await north.stop();
    await site.api('DELETE', `/orgs/${org_id}`);
  }
});

test('connected devices are named before an action disconnects them', async ({ user, site }) => {
  const org = await site.organization();
  const { path, start } = await formationOf(site, org, ['north']);
  const north = start('north');
  const connected = async () => (await site.api('GET', `${path}/affected-devices`)).length;
  await eventually(async () => expect(await connected()).toBe(1));
  await user.enter(site, path);
  await user.act('Edit…', { 'Accept changes from': 'certified devices only' });
  await user.sees(/This disconnects 1 device: \w{12} \(127/);
  await user.click('Cancel');
  expect((await site.api('GET', path)).enrollment.mesh_access).toBe('automatic');

  await user.jump(`${path}/certificates`);
  await user.act('Issue…', { 'Device name': 'north' });
  await user.click('Revoke…');
  await user.sees('This disconnects 1 device: north');
  await user.click('Cancel');
  await user.jump(path);
  await user.click('Suspend');
  await user.sees('This disconnects 1 device: north');
  await user.submit();
  await user.sees('Suspended: no changes');
  await north.stop();
});
