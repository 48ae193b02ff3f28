// The overview, lists and charts on a gateway with more data than fits on a page.

import { inspect } from './support/looks';
import { newKey } from './support/site';
import { expect, test } from './support/test';

test('the overview, lists and search cover all organizations', async ({ user, spare, page }) => {
  await spare.found(1);
  for (let number = 10; number <= 21; number++)
    await spare.api('POST', '/orgs', { org_id: `org-${number}`, display_name: `Customer ${number}` });
  await spare.api('PATCH', '/orgs/org-21', { display_name: 'Customer 21 Northern Lifeboats' });
  for (let number = 1; number <= 6; number++)
    await spare.api('POST', '/orgs/org-21/formations', { app_id: `boat-${number}` });
  await spare.api('POST', '/orgs/org-21/sinks', { name: 'log', sink_type: { File: { name: 'log' } } });
  const devices = '/orgs/org-21/formations/boat-1/certificates';
  for (const node_id of ['drone-4711', 'drone-12', `buoy-${'long-'.repeat(24)}x`])
    await spare.api('POST', devices, { node_id, public_key: newKey().public_key, tier: 'Endpoint' });

  await page.goto(`${spare.url}/_/`);
  await user.fill('Admin token or API token', 'wrong');
  await user.click('Sign in');
  await user.sees('This token is not valid');
  await user.fill('Admin token or API token', spare.token);
  await user.click('Sign in');
  await user.sees('Nothing needs attention.');
  await expect(page.getByRole('heading', { name: /^Formations/ })).toContainText('5 of 6');
  await user.sees('Devices in org-21/boat-1');
  await user.click(user.link('Map'));
  await page.getByRole('combobox', { name: 'Current formation' }).selectOption('org-21/boat-2');
  await expect(page).toHaveURL(/boat-2\/map$/);
  await expect(page.getByRole('figure', { name: 'Map' })).toBeVisible();
  await user.jump('documents boat-3');
  await expect(page).toHaveURL(/boat-3\/documents$/);

  // The everyday pages are one click away on a phone too, and a reload keeps the formation.
  await page.goto(`${spare.url}/_/cluster`);
  await page.setViewportSize({ width: 320, height: 800 });
  for (const name of ['Devices', 'Map', 'Documents', 'Sinks']) {
    await user.click(user.link(name));
    await expect(page).toHaveURL(new RegExp(`org-21/(formations/boat-3/)?${name}$`, 'i'));
  }
  await user.click('More');
  await inspect(user, 'menu');
  await user.click(user.link('Overview'));
  await user.click(user.link('All 12 organizations'));
  await user.fill('Search', 'LIFEBOATS');
  await user.sees('1 match');
  await expect(page.locator('[data-row]')).toHaveText([/org-21/]);

  await user.jump(devices);
  await user.sees('3 devices');
  await user.click('Device');
  await expect(page.getByRole('columnheader', { name: 'Device' })).toHaveAttribute('aria-sort', 'ascending');
  await user.click('Device');
  await expect(page.locator('[data-row]')).toHaveText([/drone-4711/, /drone-12/, /buoy/]);
  await inspect(user, 'sorted-devices');
  await user.fill('Show', 'revoked');
  await user.sees('No matches.');
  await user.click(user.button(/^Jump to/));
  await user.fill('Jump to', '4711');
  await user.click(page.getByRole('option', { name: /drone-4711 certificate/ }));
  await expect(page).toHaveURL(/drone-4711$/);

  await user.jump('/access/check');
  await user.click('Check');
  await user.sees('Identity provider is required.');

  // A day with an outage of the sink, and two hours in which the node was down.
  const step_ms = 300_000;
  const start = Math.floor(Date.now() / step_ms) * step_ms - 287 * step_ms;
  const intervals = Array.from({ length: 288 }, (_, index) => {
    const changes = 6000 + Math.round(4000 * Math.sin(index / 20));
    const outage = index >= 200 && index < 220 ? index - 199 : 0;
    const errors = { lag: outage * 6000, dead_letters: outage * 3, failing_sinks: Math.sign(outage) };
    return {
      at: start + index * step_ms,
      observed_ms: step_ms,
      changes,
      delivered: outage ? 0 : changes,
      ...errors,
    };
  }).filter((_, index) => index < 100 || index >= 124);
  await page.route('**/flow/history?*', (route) => route.fulfill({ json: { step_ms, intervals } }));
  await page.goto(`${spare.url}/_/orgs/org-21/sinks`);
  await expect(page.getByRole('figure', { name: 'Changes/s' }).locator('polyline')).toHaveCount(2);
  await expect(page.getByRole('figure', { name: 'Lag (events)' })).toContainText('200K');
  await user.sees('Shaded: delivery errors');
  await inspect(user, 'charts');

  // The overview shows whatever the gateway lists, and says so if it can't.
  const problem = { org_id: '', app_id: null, kind: 'disk_forecast', subject: '', link: '/_/cluster' };
  const title = 'node-1: The disk is filling up';
  const message = 'at the current rate, the disk will be full in about 3 days';
  await page.route('**/problems', (route) =>
    route.fulfill({ status: 500, json: { code: 'internal', detail: 'failed to read' } }),
  );
  await page.goto(`${spare.url}/_/`);
  await user.sees('Failed to check: problems');
  await page.route('**/problems', (route) => route.fulfill({ json: [{ ...problem, title, message }] }));
  await page.goto(`${spare.url}/_/`);
  await expect(user.link(/^node-1: The disk is filling up At the current rate/)).toBeVisible();
  await inspect(user, 'overview-health');
});
