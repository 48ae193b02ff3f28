// Actions that the ten tasks in jobs.spec.ts don't cover.

import { end } from './support/cluster';
import { COAST, newKey } from './support/site';
import { expect, test } from './support/test';

test('an organization and its formation are created, edited and deleted', async ({ user, site }) => {
  await user.enter(site, '/orgs');
  await user.click('New organization');
  await user.fill('ID', 'no spaces');
  await user.click('Create');
  await expect(user.field('ID')).toHaveAttribute('aria-invalid', 'true');
  await user.click('Cancel');
  await user.act('New organization', { ID: ' brief ' });
  await user.act('Edit…', { 'Max undelivered journal size': '1.5 gib' });
  await user.sees('of 1.5 GiB');
  await user.act('Set retention…', {
    'Max age': '90 days',
    'Max size': '2 gib',
    'Type brief to confirm': 'brief',
  });
  await user.sees('History is limited to 90 days and 2 GiB.');
  await user.act('Keep everything…');
  await user.sees('All history is kept.');
  await user.act('New formation', { ID: 'hill', Policy: 'Open' });
  await user.click('Suspend');
  await user.sees('Suspended: no changes');
  await user.click('Undo');
  await expect(user.button('Suspend')).toBeVisible();
  await user.act('Edit…', { 'Certificate validity': '12h' });
  await user.sees('valid for 12 h');
  await user.act('Credentials…');
  await user.click('I have saved it');
  await user.click(user.link('Devices'));
  await user.click(user.link('Certificates'));
  const name = '<b>50% a/b?</b>';
  await user.act('Issue…', { 'Device name': name, 'Public key': newKey().public_key });
  await user.act('Eject…', { Reason: 'test', [`Type ${name} to confirm`]: name });
  await user.sees('Revoked at');
  await user.jump('/orgs/brief');
  await user.click('Delete…');
  await user.sees('Formations, with their roots of trust: 1');
  await user.sees('The audit log, on the gateway');
  await user.click('Delete');
  await user.sees('Type brief exactly');
  await user.fill(/to confirm/, 'brief');
  await user.click('Delete');
  await user.sees('Deleted brief');
});

test('devices are selected by key or denied, and a key mismatch blocks approval', async ({ user, site }) => {
  await site.certify('probe-7');
  const key = await site.apply('probe-8');
  await site.apply('pr\u043ebe-7');
  await user.enter(site, '/inbox');
  await user.act('Select by key…', { 'Public keys': `name;key\r\nprobe-8;${key.toUpperCase()}` });
  await user.act('Approve 1…');
  await expect(user.row('probe-8')).toBeHidden();
  await user.click(
    user.row('Cyrillic letter “\u043e”; resembles the existing name probe-7').getByLabel('Details'),
  );
  await user.fill('Key shown on the device', key);
  await user.click('Approve');
  await user.sees('Not approved');
  await user.act('Deny…', { Reason: 'look-alike' });
  await user.sees('No devices are waiting');
});

test('settings, backups, keys and the audit log can be managed', async ({ user, site, page }) => {
  await user.enter(site, '/cluster');
  await user.act('Edit…', { 'Finish upgrades': 'manual' });
  await user.sees('finished manually');
  await user.click(user.link('Backups'));
  await user.click('Save now');
  await user.sees('are saving a snapshot');
  await user.click(user.link('Keys'));
  await user.act('Rewrap…');
  await user.sees('processed');
  await page.keyboard.type('ga');
  await user.click(user.button(/^Verify all/));
  await user.sees('Full log verification: done');
  await user.click('Sign now');
  await user.sees('Signed through entry');
  await user.act('Forward…', { Kind: 'File', Directory: 'audit' });
  await user.actByCommand(site, 'Stop…');
  await user.sees('Forwarding is not configured');
  await user.act('Forward…', { Kind: 'File', Directory: 'audit-again' });
  await user.act('Stop…');
  await user.fill('Actor', 'nobody');
  await user.click('Clear filter');
  await user.sees('entries verified in this browser, with no gaps');
});

test('a long list is paginated, renders only nearby rows, and freezes its order on hover', async ({
  user,
  site,
  page,
}) => {
  for (let tens = 10; tens < 26; tens++)
    await Promise.all([...'0123456789'].map((digit) => site.certify(`tag-${tens}${digit}`)));
  await user.enter(site, `${COAST}/certificates?name=tag`);
  await user.click('Show more');
  await expect(async () => {
    await page.keyboard.press('End');
    await expect(user.row('tag-259')).toBeInViewport({ timeout: 1000 });
  }).toPass();
  await expect(user.row('tag-150')).toHaveCount(0);
  await user.row('tag-100').hover();
  await site.certify('tag-0');
  await user.sees(/^\s*1 new/);
  await page.mouse.move(0, 0);
  await user.sees('tag-0');
  await user.jump('/orgs/acme/audit?action=issue_certificate&text=tag-');
  await user.sees(/^161 matches$/);
});

test("the inbox's CLI commands approve and deny multiple devices", async ({ user, site }) => {
  for (const name of ["Ana's kite", '-kite', 'glider']) await site.apply(name);
  await user.enter(site, '/inbox');
  await user.field("Select Ana's kite").check();
  await user.field('Select -kite').check();
  await user.actByCommand(site, 'Approve 2…', { Tier: 'Edge' });
  expect(await site.api('GET', `${COAST}/certificates/-kite`)).toMatchObject({ tier: 'Edge' });
  await expect(user.row('kite')).toHaveCount(0);
  await user.field('Select glider').check();
  await user.actByCommand(site, 'Deny 1…', { Reason: 'not ours' });
  await user.sees('No devices are waiting');
  await user.click(user.link(/^Denied/));
  await user.click(user.row('glider').getByLabel('Details'));
  await user.sees('Denied: not ours');
  await user.click('Reopen request');
  await user.sees('Waiting 1');
});

test('an enrollment token is revoked, and then deleted', async ({ user, site }) => {
  await site.api('POST', '/orgs/acme/tokens', { app_id: 'coast', label: 'leaked' });
  await user.enter(site, `${COAST}/tokens`);
  await user.act(user.row('leaked').getByText('Revoke…'));
  await expect(user.row('leaked')).toContainText('revoked');
  await user.act(user.row('leaked').getByText('Delete…'));
  await expect(user.row('leaked')).toHaveCount(0);
});

test("the journal streams a device's writes, and freezes while text is selected", async ({
  user,
  site,
  page,
}) => {
  const org = await site.organization();
  await user.enter(site, `/orgs/${org}/journal`);
  await user.sees('No events yet');
  const node = await site.mesh(org, 'hill', 'walker', ['--rate', '4']);
  await page.locator('[data-row] code').first().selectText();
  await user.sees(/^\s*\d+ new/);
  await end(node);
});

test('shortcuts move focus, switch the time zone and can be disabled, and the theme persists', async ({
  user,
  site,
  page,
}) => {
  await user.enter(site, '/orgs/acme');
  await expect(user.link('coast')).toBeVisible();
  await page.keyboard.type('jjku');
  await expect(user.link('coast')).toBeFocused();
  await user.click('UTC');
  await user.click(user.link(/^Your session/));
  await user.fillAll({ Theme: 'dark', 'Single-key shortcuts': 'off' });
  await page.reload();
  await user.button(/^UTC\+/).press('u');
  await expect(user.button(/^UTC\+/)).toBeVisible();
  await expect(page.locator('body')).toHaveCSS('background-color', 'rgb(20, 23, 26)');
});
