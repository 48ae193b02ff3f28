// A dangerous action shows its effects first, and a page shows only what the gateway has said.

import { eventually } from './support/cluster';
import { KEY, fleetWithPages } from './support/everyPage';
import { enrollDevice, foundFleet } from './support/fleet';
import { inspect } from './support/looks';
import { FIELD } from './support/site';
import { expect, test } from './support/test';

const HAWK = { callsign: 'Hawk', lat: 48.1, lon: 11.6 };

test('a policy, a quota and a deletion show their effects, and creating never overwrites', async ({
  user,
  spare,
}) => {
  await fleetWithPages(spare, HAWK);
  await user.enter(spare);
  await expect(user.row('drone-1')).toContainText('Hawk');

  await user.enter(spare, `${FIELD}/policies`);
  await user.act('New policy', { Collection: 'notes', 'Expire after': '10 min' });
  await user.click('New policy');
  await user.fillAll({ Collection: 'notes', 'Keep versions for': '1 d' });
  await user.click('Save');
  await user.sees('notes already has a policy');
  await user.fillAll({ Collection: 'units', 'Keep versions for': '10 ms' });
  await user.click('Save');
  await expect(user.dialog.getByRole('alert')).toContainText('Keep versions for must be at least 1 second');
  await user.fillAll({ 'Keep versions for': '', 'Ignore: neither store nor deliver the documents': 'on' });
  await user.click('Save');
  await user.sees('Documents that are deleted now, because they are ignored: 1');
  await inspect(user, 'policy-effects');
  await user.click('Cancel');
  expect((await spare.api('GET', `${FIELD}/documents/${KEY}`)).deleted).toBe(false);

  await user.enter(spare, '/orgs/acme');
  await expect(user.page.locator('.panel', { hasText: 'Undelivered journal' })).toContainText('0 B');
  await user.click('Edit…');
  await user.fill('Max sinks', '0');
  await user.click('Save');
  await user.sees(/Current sinks, against a new quota of 0.*: 1/);
  await user.submit();
  await user.sees('over the quota');
  await user.click('Delete…');
  await expect(user.dialog.getByRole('list', { name: 'What stays' })).toContainText(
    'at its file destination',
  );
});

test('any two kept versions of a latest-only document are opened and compared', async ({
  user,
  spare,
  page,
}) => {
  await foundFleet(spare);
  await spare.api('PUT', `${FIELD}/policies`, {
    policies: [{ collection: 'tracks', keep_versions_ms: 3_600_000 }],
  });
  const drone = await enrollDevice(spare, 'drone-1');
  const track = `${FIELD}/documents/tracks:1`;
  for (const speed of [11, 22, 33]) {
    drone.write('tracks:1', { speed });
    await eventually(async () => expect((await spare.api('GET', track)).content).toEqual({ speed }));
  }
  await user.enter(spare, `${track}?tab=compare`);
  await expect(user.row('speed').getByRole('cell')).toHaveText(['speed', '22', '33']);
  await user.field('From version').selectOption({ index: 3 });
  await expect(user.row('speed').getByRole('cell')).toHaveText(['speed', '11', '33']);
  await inspect(user, 'compare-versions');

  // Changes that a device has queued arrive together, and so have one time.
  for (let step = 1; step <= 9; step++) drone.write('notes:1', { step: `step-${step}` });
  const note = `${FIELD}/documents/notes:1`;
  await eventually(async () => expect(await spare.api('GET', `${note}/versions`)).toHaveLength(9));
  await user.enter(spare, `${note}?tab=versions`);
  for (const step of ['step-2', 'step-5', 'step-8']) {
    await user.click(user.row(step).getByRole('link'));
    await expect(page.getByRole('figure', { name: /^Content as of/ })).toContainText(step);
  }
});

test('the audit log is filtered by each target as its row shows it', async ({ user, spare, page }) => {
  await fleetWithPages(spare, HAWK);
  await user.enter(spare, '/orgs/acme/audit');
  await expect(user.row('created a sink')).toBeVisible();
  const targets = await page.locator('[data-row] td:has(> bdi)').allInnerTexts();
  expect(targets.length).toBeGreaterThan(4);
  for (const target of new Set(targets.map((text) => text.trim()))) {
    const found = await spare.api('GET', `/orgs/acme/audit?${new URLSearchParams({ target })}`);
    expect(found.length, target).toBeGreaterThan(0);
  }
  const actions = await user.field('Action').locator('option').allInnerTexts();
  expect(actions).toEqual(expect.arrayContaining(['erased a document', 'paused a sink']));
  expect(actions.join()).not.toContain('eded');
});

test("a device shows its state on the map, and isn't called connected after a restart", async ({
  user,
  spare,
}) => {
  const { drone } = await fleetWithPages(spare, HAWK);
  await spare.kill(() => true);
  await drone.stop();
  await spare.startMissing();
  await user.enter(spare, `${FIELD}/devices`);
  await expect(user.row('drone-1')).toContainText(/awaiting reconnect|disconnected|silent/);
  await expect(user.row('drone-1').getByRole('cell', { name: 'now', exact: true })).toHaveCount(0);

  await spare.shell('peat-gateway device retire field drone-1 --org acme');
  const reader = await spare.api('POST', '/access/tokens', {
    name: 'reader',
    role: 'document-reader',
    org_id: 'acme',
  });
  await user.page.context().clearCookies();
  await user.enter(spare, `${FIELD}/map`, reader.secret);
  await expect(user.row(KEY)).toContainText('retired');
});
