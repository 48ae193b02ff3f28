// A device and its unit are one thing, a sink shows what it delivered, and all times of a page are in one zone.

import { readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { type Cluster, eventually } from './support/cluster';
import { enrollDevice, foundFleet } from './support/fleet';
import { inspect } from './support/looks';
import { FIELD } from './support/site';
import { expect, test } from './support/test';

const HAWK = { callsign: 'Hawk', lat: 48.1, lon: 11.6, battery: 87, status: 'moving', pin: 'secret-pin' };

/** Starts a gateway with the device drone-1, whose document calls it Hawk. */
async function fleetWithHawk(cluster: Cluster) {
  await foundFleet(cluster);
  const drone = await enrollDevice(cluster, 'drone-1');
  drone.write('units:drone-1', HAWK);
  await eventually(async () =>
    expect((await cluster.api('GET', `${FIELD}/query`)).documents).toHaveLength(2),
  );
  return drone;
}

async function tokenOf(cluster: Cluster, role: string): Promise<string> {
  return (await cluster.api('POST', '/access/tokens', { name: role, role, org_id: 'acme' })).secret;
}

async function download(page: Page, name: string): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name }).click()]);
  return readFileSync(await file.path(), 'utf8');
}

test("a device's row and page show its unit, and link to the map and back", async ({ user, spare, page }) => {
  const drone = await fleetWithHawk(spare);
  await enrollDevice(spare, 'truck-1');
  await user.enter(spare, `${FIELD}/devices`);
  await expect(user.row('truck-1')).toBeVisible();
  await expect(user.row('drone-1')).toContainText(/Hawk.*48\.1000, 11\.6000.*battery 87\s*status moving/s);
  await inspect(user, 'devices-with-units');
  drone.write('units:drone-1', { ...HAWK, lat: 48.2, battery: 86 });
  await expect(user.row('drone-1')).toContainText(/48\.2000.*battery 86/s);

  await user.fill('Search', 'hawk');
  await expect(user.row('truck-1')).toBeHidden();
  const list = await download(page, 'Export CSV');
  expect(list).toMatch(/\ndrone-1,.*,Hawk,48\.2,11\.6,/);
  expect(list).not.toContain('truck-1');
  await user.click(user.link('48.2000, 11.6000'));
  await expect(page).toHaveURL(/\/map\?.*unit=units%3Adrone-1/);
  await user.click(user.link('Device drone-1'));

  await user.sees('Hawk, a device in');
  const report = page.getByRole('region', { name: 'Latest report' });
  await expect(report).toContainText(/Hawk.*48\.20000, 11\.60000.*battery\s*86/s);
  await inspect(user, 'device-with-unit');
  expect(await download(page, 'Track as CSV')).toContain(',Hawk,48.2,11.6,');
  const track = JSON.parse(await download(page, 'Track as GeoJSON'));
  expect(track.features.at(-1).geometry.coordinates).toEqual([11.6, 48.2]);
  await user.click(user.link('Show on map'));
  await expect(page).toHaveURL(/\/map\?.*unit=units%3Adrone-1/);

  await page.keyboard.press('Control+k');
  await user.fill('Jump to', 'hawk');
  await user.click(page.getByRole('option', { name: /^Hawk device drone-1/ }));
  await expect(report).toBeVisible();
});

test('devices are still listed if their documents fail to load', async ({ user, spare, page }) => {
  await fleetWithHawk(spare);
  await page.route(
    ({ searchParams }) => searchParams.has('units'),
    (route) => route.fulfill({ status: 409, json: { code: 'query_too_slow', detail: 'it took too long' } }),
  );
  await user.enter(spare, `${FIELD}/devices`);
  await user.sees(/Failed to load callsigns and positions: it took too long/i);
  await user.click(user.link('drone-1'));
  await user.sees('Failed to load its callsign and position');
  await user.sees('Endpoint ID');
});

test("a sink's page opens on what it delivered, and a viewer sees no document's content", async ({
  user,
  spare,
  page,
}) => {
  const drone = await fleetWithHawk(spare);
  const { sink_id } = await spare.api('POST', '/orgs/acme/sinks', {
    name: 'archive',
    start: 'now',
    sink_type: { File: { name: 'archive' } },
    filter: { collections: ['units'] },
    payload: 'state',
    redact: { drop: ['pin'] },
  });
  const sink = `/orgs/acme/sinks/${sink_id}`;
  await user.enter(spare, sink);
  await user.sees('The journal has no event that this sink delivered.');
  drone.write('units:drone-1', { ...HAWK, battery: 86 });
  await expect(user.row('units:drone-1')).toContainText('callsign = "Hawk"');
  drone.write('notes:1', { text: 'filtered' });
  drone.write('units:buoy', { depth: 3 });
  await expect(page.locator('[data-row]')).toHaveText([/units:buoy/, /units:drone-1/]);
  await user.click(user.row('units:drone-1').getByLabel('Details'));
  await user.sees('"callsign": "Hawk"');
  await expect(page.locator('main')).not.toContainText('secret-pin');
  await inspect(user, 'sink-delivered');
  await page.goto(`${spare.url}/_${sink}?document_id=units:buoy`);
  await expect(page).toHaveURL(/\/dead-letters\?document_id=units/);

  const denied: string[] = [];
  page.on('response', (response) => response.status() === 403 && denied.push(response.url()));
  await page.goto('about:blank');
  await user.enter(spare, sink, await tokenOf(spare, 'org-viewer'));
  await user.sees('No dead letters');
  await expect(user.link('Delivered')).toBeHidden();
  await page.goto(`${spare.url}/_${FIELD}/devices`);
  await expect(user.row('drone-1')).not.toContainText(/Hawk|48\.1|battery/);
  expect(await download(page, 'Export CSV')).not.toContain('Hawk');
  await user.fill('Search', 'Hawk');
  await user.sees('No matches.');
  await user.fill('Search', 'drone');
  await user.click(user.link('drone-1'));
  await user.sees('Endpoint ID');
  await expect(page.locator('main')).not.toContainText(/Hawk|Latest report|Failed/);
  expect(denied).toEqual([]);
});

test("the default query and its export leave out devices' certificates", async ({ user, spare, page }) => {
  await fleetWithHawk(spare);
  await user.enter(spare, `${FIELD}/query`);
  await expect(page.locator('[data-row]')).toHaveText([/units:drone-1/]);
  expect(await download(page, 'Export CSV')).not.toContain('certificates:');
  await inspect(user, 'default-query');
  await user.click(user.link('List them'));
  await expect(page.locator('[data-row]')).toHaveText([/certificates:/]);
});

test.describe('in UTC+9, with a 12-hour locale', () => {
  test.use({ timezoneId: 'Asia/Tokyo', locale: 'en-US' });

  const inTokyo = (minutes: number) =>
    new Date(Date.now() + (9 * 60 + minutes) * 60_000).toISOString().slice(0, 16).replace('T', ' ');

  test("a time in a filter means what the page's other times mean, also in another zone", async ({
    user,
    spare,
    page,
  }) => {
    await fleetWithHawk(spare);
    const filter = `@modified > "${inTokyo(-30)}" and callsign pr`;
    await user.enter(spare, `${FIELD}/query?filter=callsign+%3D+%22none%22`);
    await user.sees('No matches.');
    await user.fill('Filter', filter);
    await user.click('Run query');
    await expect(user.row('units:drone-1')).toBeVisible();
    expect(await download(page, 'Export CSV')).toContain('units:drone-1');
    await user.click('UTC+9');
    await page.reload();
    await expect(user.row('units:drone-1')).toBeVisible();

    await user.click('UTC');
    await page.goto(`${spare.url}/_${FIELD}/map?filter=callsign+%3D+%22none%22`);
    await user.fill('Filter', filter);
    await user.field('Filter').press('Enter');
    await user.sees('1 document on the map');
    await user.click('UTC+9');
    await page.reload();
    await user.sees('1 document on the map');
  });

  test('a time field shows and takes 24-hour times', async ({ user, spare, page }) => {
    await fleetWithHawk(spare);
    const versions = `${FIELD}/documents/units:drone-1?tab=versions`;
    await user.enter(spare, `${versions}&at=${Date.parse('2026-03-01T13:50+09:00')}`);
    const field = user.field('As of (UTC+9)');
    await expect(field).toHaveValue('2026-03-01 13:50:00');
    await user.click('Choose a date');
    await page.keyboard.press('Escape');
    await page.locator('input[type=date]').fill('2026-03-05');
    await expect(page).toHaveURL(new RegExp(`at=${Date.parse('2026-03-05T13:50+09:00')}`));
    await field.fill('01:50 PM');
    await field.press('Enter');
    await user.sees('Enter a time such as 2026-03-01 14:30.');
    await field.fill(inTokyo(1));
    await field.press('Enter');
    await expect(page.getByRole('figure', { name: /^Content as of/ })).toContainText('Hawk');
    expect(await download(page, 'Export GeoJSON')).toContain('[11.6,48.1]');
    await inspect(user, 'time-field');
  });
});
