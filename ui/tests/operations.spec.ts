// An operator's everyday questions, each answered from the overview, with real devices.

import { readFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import type { Page } from '@playwright/test';
import { type Cluster, eventually } from './support/cluster';
import { enrollDevice, foundFleet } from './support/fleet';
import { inspect } from './support/looks';
import { FIELD } from './support/site';
import { expect, test } from './support/test';
import type { User } from './support/user';

test.beforeEach(({ spare }) => foundFleet(spare));

async function openTab(user: User, tab: string) {
  await user.click(user.link(/^Overview/));
  await user.click(user.link(/^(acme\/)?field\b/));
  await user.click(user.link(tab));
}

function stored(cluster: Cluster, filter: string, total: number) {
  const path = `${FIELD}/query?${new URLSearchParams({ filter, total: 'true', limit: '1' })}`;
  return eventually(async () => expect((await cluster.api('GET', path)).total).toBe(total));
}

function unitsDrawn(page: Page) {
  return page
    .getByRole('application')
    .locator('.unit, .cluster text')
    .evaluateAll((all) =>
      all.reduce((sum, one) => sum + (one.matches('.unit') ? 1 : Number(one.textContent)), 0),
    );
}

test('which devices have gone silent', async ({ user, spare, page }) => {
  await user.enter(spare, '/orgs/acme/sinks');
  await user.click('New sink');
  await user.fillAll({ Kind: 'File' });
  await user.click(user.dialog.getByText('More settings'));
  await user.fillAll({ Directory: 'events', 'Also deliver presence events': 'on' });
  await user.submit();
  const [truck, scout] = [await enrollDevice(spare, 'truck'), await enrollDevice(spare, 'scout')];
  scout.write('notes:first', { text: 'on my way' });
  await stored(spare, '@key eq "notes:first"', 1);
  await openTab(user, 'Devices');
  await user.sees('2 connected');
  await user.actByCommand(spare, 'Set interval…', { 'Contact interval': '10 s' });
  await scout.stop();

  await user.click(user.link(/^Overview/));
  const silent = user.link(/^1 device is silent in acme\/field scout/);
  await expect(silent).toBeVisible();
  await expect(page.getByText(/Health check/)).toHaveCount(0);
  await inspect(user, 'overview-silent');
  await expect(user.link(/^field/)).toContainText('1 silent');
  await expect(page.getByRole('table', { name: 'Devices' }).locator('[data-row]')).toHaveText([
    /scout\s+silent/,
    /truck\s+connected/,
  ]);
  await user.click(silent);
  await expect(page.locator('[data-row]')).toHaveText([/scout\s+silent/]);
  truck.write('platforms:scout', { battery: 40, lat: 48, lon: 11 });
  const relay = page.getByRole('region', { name: 'Paths to the gateway' }).getByRole('listitem').first();
  await expect(relay).toContainText(/truck.*Through this relay: 1 device\s+scout/s);
  await expect(user.row('scout').locator('[data-label=Relay]')).toHaveText('truck');
  await inspect(user, 'presence');
  await user.click(user.link('Map'));
  await expect(page.locator('.unit:has(path)')).toHaveText(/platforms:scout\s+silent/);
  await expect(user.row('platforms:scout')).toContainText('silent');
  await inspect(user, 'map-silent');

  await user.jump('scout');
  await expect(page.locator('[data-row]')).toContainText(['platforms:scout', 'notes:first']);
  await inspect(user, 'device-contacts');
  await user.act('Mute…', { 'Mute for': '2 h' });
  await user.sees('silent, muted');
  await user.click(user.link(/^Overview/));
  await user.sees('Nothing needs attention.');

  await user.jump(`${FIELD}/certificates/scout`);
  await user.click(user.link('View contacts'));
  await user.click('Unmute');
  await user.sees('not muted');
  await user.act('Set interval…', { 'Contact interval': '1 h' });
  await user.sees('(its own)');
  await user.click('Retire');
  await user.sees(/^\s*retired\s*$/);
  await user.click('Reinstate');
  await expect(user.button('Retire')).toBeVisible();
  await user.jump(`${FIELD}/devices/truck`);
  await user.actByCommand(spare, 'Replaces…', { 'Old device': 'scout' });
  await expect(user.row('replaced')).toContainText('scout');
  await user.sees('(its own)');
  await inspect(user, 'device-keys');
  await user.act('Unlink…', {});
  await expect(user.row('replaced')).toHaveCount(0);
  await user.jump('/orgs/acme/journal');
  await expect(user.row('→ silent').first()).toContainText('Presence of scout');
  await inspect(user, 'journal-presence');
});

test('tell me when something breaks', async ({ user, spare, page }) => {
  const messages: string[] = [];
  let status = 200;
  const webhook = await spare.serve(async (request, response) => {
    messages.push(await text(request));
    response.writeHead(status).end();
  });
  const truck = await enrollDevice(spare, 'truck');
  await user.enter(spare);
  await user.click(user.link('Organizations'));
  await user.click(user.link('Notifiers'));
  await user.click('New notifier');
  await user.fillAll({ Name: 'ops', 'Webhook URL': `${webhook}/hidden-path`, Delay: '1 s' });
  await inspect(user, 'new-notifier');
  await expect(user.dialog.locator('pre')).not.toContainText('hidden-path');
  expect(await page.evaluate(() => JSON.stringify(sessionStorage))).not.toContain('hidden-path');
  await user.submit();
  await user.sees('whsec_');
  await user.click('I have saved it');
  await user.click('Send a test');
  await user.sees('The webhook acknowledged the test message.');

  await eventually(async () => expect((await spare.api('GET', `${FIELD}/presence`)).connected).toBe(1));
  await truck.stop();
  await expect.poll(() => messages.join()).toContain('"formation_lost"');
  await expect(user.row('ops')).toContainText('last notification delivered');

  await user.click('New notifier');
  await user.fillAll({ Name: 'OPS', 'Webhook URL': webhook });
  await user.click('Create');
  await user.sees('A notifier named OPS already exists.');
  await user.click('Cancel');

  // An edit keeps the URL.
  await user.act('Edit…', { Format: 'Slack or Mattermost', Heartbeat: '1 s' });
  await expect.poll(() => messages.at(-1)).toContain('"text"');
  status = 500;
  await spare.api('PATCH', '/orgs/acme', { quotas: { max_formations: 1 } });
  await spare.api('PUT', '/cluster/notifiers/pager', { url: webhook, delay_ms: 1000 });
  await user.click(user.link(/^Overview/));
  await user.sees('Formation acme/field has lost all its devices');
  await user.sees('Organization acme is at or near its quota of formations');
  await user.sees('Notifier pager (platform) is failing');
  await user.sees('Notifier ops (acme) is failing');
  await expect(page.getByText(/Health check/)).toHaveCount(0);
  await inspect(user, 'overview-problems');
  await user.click(user.link(/^Notifier ops/));
  await expect(user.row('ops')).toContainText('failing');
  await inspect(user, 'notifiers');
  await user.act('Delete…');
  await user.sees('No notifiers yet');
  await user.jump('/cluster/notifiers');
  await user.actByCommand(spare, 'Edit…', { Delay: '2 min' });
  await expect(user.row('pager')).toContainText('delay 2 min');
  await inspect(user, 'platform-notifiers');
});

test('which units have a battery below 20', async ({ user, spare, page }) => {
  const truck = await enrollDevice(spare, 'truck');
  for (let number = 0; number < 130; number++)
    truck.write(`units:u${1000 + number}`, {
      name: number === 3 ? '=1+1 <b>bold</b>' : `Unit ${number}`,
      power: { battery: number < 4 ? 15 - number : 20 + (number % 80) },
      lat: 48 + number / 100,
      lon: 11.5,
    });
  await stored(spare, 'name pr', 130);
  await user.enter(spare);
  await openTab(user, 'Query');
  await user.fill('Collection', 'units');
  await user.click('Run query');
  await user.sees('130 matches');
  await user.click('Show more');
  await expect(user.button('Show more')).toBeHidden();
  await user.fill('Filter', 'power.battery <');
  await user.click('Run query');
  await expect(page.getByRole('alert')).toContainText('is invalid');
  await user.fill('Filter', 'battery < 20');
  await user.click('Run query');
  await expect(page.getByRole('status').filter({ hasText: 'battery' })).toBeVisible();
  await inspect(user, 'query-warning');
  await user.fill('Filter', 'power.battery < 20');
  await user.click('Run query');
  await user.sees('4 matches');
  await user.click('power.battery');
  const rows = page.locator('[data-row]');
  await expect(rows).toHaveText([/u1003\s+12.*<b>bold<\/b>/s, /u1002/, /u1001/, /u1000/]);
  await inspect(user, 'query');

  await user.fillAll({ Columns: 'name, power.battery', 'Bounding box': '11,48.015,12,49' });
  await user.click('Run query');
  await user.sees('2 matches');
  await page.reload();
  await expect(page.getByRole('columnheader')).toHaveText([/Document/, /name/, /power.battery/, /Changed/]);
  const exported = async (format: string) => {
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      user.click(user.link(`Export ${format}`)),
    ]);
    return readFileSync(await download.path(), 'utf8').trim();
  };
  expect((await exported('CSV')).split('\r\n')).toEqual([
    'doc_id,last_modified,device_time,device_time_fallback,name,power.battery',
    expect.stringMatching(/^units:u1003,.*,'=1\+1 <b>bold<\/b>,12$/),
    expect.stringMatching(/^units:u1002,.*,Unit 2,13$/),
  ]);
  expect((await exported('NDJSON')).split('\n')).toHaveLength(2);
  expect(JSON.parse(await exported('GeoJSON')).features).toHaveLength(2);

  // A full-history document has a past without a policy.
  const at = Date.now();
  truck.write('units:u1003', { name: 'Charged' });
  await stored(spare, 'name eq "Charged"', 1);
  await user.jump(`${FIELD}/query?at=${at}&filter=power.battery=12`);
  await expect(rows).toHaveText([/u1003/]);

  await page.route(`${spare.url}${FIELD}/query?*`, (route) =>
    route.fulfill({ json: { documents: [], unknown: 1, complete: false } }),
  );
  await page.reload();
  await user.sees('Matches may be missing.');
  await inspect(user, 'query-incomplete');
});

test('where was this unit earlier', async ({ user, spare, page }) => {
  const truck = await enrollDevice(spare, 'truck');
  const drive = async (lat: number, lon: number) => {
    truck.write('units:alpha', { callsign: 'Alpha', lat, lon });
    await stored(spare, `lat eq ${lat}`, 1);
  };
  truck.write('units:bravo', { callsign: 'Bravo', lat: 50, lon: 8 });
  await user.enter(spare);
  await openTab(user, 'Map');
  await drive(48.1, 11.6);
  await expect(user.row('units:alpha')).toContainText('48.10000');
  await drive(49.5, 11.1);
  await expect(user.row('units:alpha')).toContainText('49.50000');
  // A receiver without a fix reports 0,0.
  await drive(0, 0);
  await drive(52.5, 13.4);
  await expect(user.row('units:alpha')).toContainText('52.50000');
  await page
    .locator('.unit', { hasText: 'Alpha' })
    .locator('.target')
    .click({ position: { x: 3, y: 11 } });
  await user.sees('Its trail has 3 positions');
  await expect(page.locator('.trail')).toHaveAttribute('points', /^\S+ \S+ \S+$/);

  // The slider spans the formation's life so far, which gets longer while the test runs.
  const { created_at } = await spare.api('GET', FIELD);
  const [, lost, second] = await spare.api('GET', `${FIELD}/documents/units:alpha/versions`);
  const between = (second.last_modified + lost.last_modified) / 2;
  await eventually(async () => {
    const share = (between - created_at) / (Date.now() - created_at);
    await page.getByRole('slider', { name: 'Time' }).fill(String(Math.round(share * 500)));
    await expect(user.row('units:alpha')).toContainText('49.50000', { timeout: 5000 });
  });
  await expect(page.locator('.trail')).toHaveAttribute('points', /^\S+ \S+$/);
  await inspect(user, 'map-trail');

  await user.click(user.link('List versions'));
  const content = page.getByRole('figure', { name: /^Content as of/ });
  await expect(content).toContainText('49.5');
  await user.click(user.row('48.1').getByRole('link'));
  await expect(content).toContainText('48.1');
  await inspect(user, 'versions');

  await user.click(user.link('Policies'));
  await user.actByCommand(spare, 'New policy', {
    Collection: 'units',
    'Keep versions for': '7 d',
    'Latitude field': 'lon',
    'Longitude field': 'lat',
  });
  await user.click('Edit…');
  await user.fill('Keep versions for', '1 h');
  await user.submit();
  await expect(user.row('units')).toContainText(/1 hour\s+lon, lat/);
  await user.click(user.link('Map'));
  await expect(user.row('units:bravo')).toContainText(/8\.00000\s+50\.00000/);

  await user.fill('Filter', 'speed > 3');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('status').filter({ hasText: 'speed' })).toBeVisible();
  await inspect(user, 'map-warning');
});

test("a backlog is shown by the device's time, and a clock that is ahead is marked", async ({
  user,
  spare,
  page,
}) => {
  await user.enter(spare, `${FIELD}/policies`);
  await user.actByCommand(spare, 'New policy', { Collection: 'units', 'Time field': 'gps.time' });
  await expect(user.row('units')).toContainText('gps.time');
  const truck = await enrollDevice(spare, 'truck');
  const start = Date.now() - 3_600_000;
  for (const [step, lat] of [48.1, 49.5, 52.5].entries())
    truck.write('units:alpha', { lat, lon: 11, gps: { time: start + step * 60_000 } });
  truck.write('beacons:truck', { lat: 50, lon: 8, timestamp: Date.now() + 7_500_000 });
  await stored(spare, 'lat eq 52.5 or lat eq 50', 2);

  await user.click(user.link('Devices'));
  await expect(user.row('truck')).toContainText(/clock 2 h \d+ min ahead/);
  await user.click(user.link('Map'));
  await expect(user.row('beacons:truck')).toContainText('ahead');
  await user.click(user.link('units:alpha'));
  await user.sees(/Its trail has 3 positions since\s.*, by the device's time/);
  await page.goto(`${page.url()}&at=${start + 90_000}`);
  await expect(user.row('units:alpha')).toContainText('49.50000');
  await expect(page.locator('.trail')).toHaveAttribute('points', /^\S+ \S+$/);
  await user.sees(/as of .* by the device's time/);
  await inspect(user, 'map-device-time');

  await user.click(user.link('List versions'));
  const content = page.getByRole('figure', { name: /^Content as of/ });
  await expect(content).toContainText('49.5');
  await user.click(user.row('48.1').getByRole('link'));
  await expect(content).toContainText('48.1');
  await inspect(user, 'versions-device-time');
  await user.fill('Go by', "the gateway's time");
  await user.sees("The gateway didn't have this document at that time.");
});

test('the map shows a large fleet completely, and adds few audit entries', async ({ user, spare, page }) => {
  const [total, parked] = [1200, 5];
  const truck = await enrollDevice(spare, 'truck');
  for (let number = 0; number < total; number++)
    truck.write(
      `units:u${number}`,
      number < parked
        ? { lat: 40, lon: -3 }
        : {
            name: `Unit ${number}`,
            lat: 50 + 5 * Math.sin(number * 1.7) ** 3,
            lon: 12 + 11 * Math.sin(number),
          },
    );
  await stored(spare, 'lat pr', total);
  const entries = async () => (await spare.api('GET', '/orgs/acme/audit?action=read_document')).length;
  const [before, began] = [await entries(), Date.now()];
  await user.enter(spare);
  await openTab(user, 'Map');
  await user.sees(/1\s200 documents on the map/);
  await expect.poll(() => unitsDrawn(page)).toBe(total);
  await inspect(user, 'map-clusters');

  const clusters = page.getByRole('application').locator('.cluster');
  await clusters.last().click();
  await expect.poll(() => unitsDrawn(page)).toBeLessThan(total);
  await user.click('Show all');
  await clusters.first().click();
  await user.sees(`Listing the ${parked} documents at one spot.`);
  await expect(page.locator('[data-row]')).toHaveCount(parked);

  truck.write('units:late', { lat: 45, lon: 5 });
  await user.sees(/1\s201 documents on the map/);
  await eventually(async () => expect(await entries()).toBeGreaterThan(before));
  expect((await entries()) - before).toBeLessThanOrEqual(2 + 2 * Math.ceil((Date.now() - began) / 60_000));
});

test('hundreds of devices and 10,000 units stay legible', async ({ user, spare, page }) => {
  const id = (number: number) => number.toString(16).padStart(64, '0');
  const devices = Array.from({ length: 400 }, (_, number) => ({
    endpoint_id: id(number),
    node_id: `unit-${number}`,
    state: number < 150 ? 'connected' : number % 37 ? 'disconnected' : 'silent',
  }));
  const relays = devices
    .slice(150, 380)
    .map(({ endpoint_id }, index) => ({ endpoint_id, via: id(index % 9) }));
  await page.route(`${spare.url}${FIELD}/devices`, (route) => route.fulfill({ json: devices }));
  await page.route('**/field/relays', (route) => route.fulfill({ json: relays }));
  await user.enter(spare, `${FIELD}/devices`);
  await user.sees('Connected directly: 141 devices');
  await page
    .getByRole('heading', { name: 'Paths to the gateway' })
    .evaluate((title) => title.scrollIntoView());
  await inspect(user, 'paths');
  await user.click('4 more relays');
  await expect(page.getByText('Through this relay')).toHaveCount(9);

  const documents = Array.from({ length: 10_000 }, (_, number) => ({
    doc_id: `units:u${number}`,
    last_modified: Date.now() - (number % 3 && Math.sin(number) < 0.8 ? 0 : 3_600_000),
    position: { latitude: 48 + 12 * Math.sin(number * 1.7) ** 3, longitude: 15 + 40 * Math.sin(number) },
    content: {},
  }));
  await page.route('**/field/query?*', (route) =>
    route.fulfill({ json: { documents, unknown: 0, complete: true } }),
  );
  await user.click(user.link('Map'));
  await expect.poll(() => unitsDrawn(page)).toBe(10_000);
  expect(await page.locator('main *').count()).toBeLessThan(4000);
  await inspect(user, 'map-10000');
});

test('before the upgrade is finished, only the presence page reports that', async ({ user, spare, page }) => {
  const json = { code: 'version_not_enabled', detail: 'this needs cluster version 9' };
  await page.route(/\/(presence|problems|notifiers)$/, (route) => route.fulfill({ status: 409, json }));
  await user.enter(spare);
  await user.sees('Nothing needs attention.');
  await openTab(user, 'Status');
  await user.sees('No devices have connected yet.');
  await expect(page.getByRole('alert')).toHaveCount(0);
  await user.click(user.link('Devices'));
  await user.sees('finish the upgrade to use this feature');
  await expect(user.link('Certificates')).toBeVisible();
});
