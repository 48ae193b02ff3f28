// The UI's ten main tasks. Each starts from the overview and has a budget of clicks.

import { type Cluster, PREVIOUS, PREVIOUS_HAS_OLDER_VERSION, end, eventually } from './support/cluster';
import { COAST, FIELD, type Site } from './support/site';
import { expect, needs, test } from './support/test';
import type { User } from './support/user';

const WAYS = [
  { way: 'at 1280 px, while the leader serving the stream is killed', width: 1280, kills: true },
  { way: 'at 390 px', width: 390 },
  { way: 'by keyboard', width: 1280, byKeyboard: true },
];

interface Scene {
  user: User;
  site: Site;
  spare: Cluster;
  /** Kills the leader, in the variant that does so, and returns the killed node's name. */
  mishap: (cluster?: Cluster) => Promise<string | undefined>;
}

function job(name: string, clicks: number, steps: (scene: Scene) => Promise<void>) {
  for (const { way, width, kills, byKeyboard } of WAYS)
    test(`${name}, ${way}`, async ({ user, site, spare }) => {
      await user.page.setViewportSize({ width, height: 800 });
      user.byKeyboard = !!byKeyboard;
      const mishap = async (cluster: Cluster = site) =>
        kills ? cluster.killLeaderBehindStream() : undefined;
      await steps({ user, site, spare, mishap });
      expect(user.clicks).toBe(clicks);
    });
}

job('find out why a sink stopped, and redrive', 3, async ({ user, site, mishap }) => {
  const name = site.name('orders');
  await site.refusingSink(name);
  await user.enter(site);
  await user.click(user.link(new RegExp(`Sink ${name} .* is failing`)));
  await user.sees('This sink is failing');
  await user.sees('unknown field: heading');
  await user.sees('admin created this sink');
  site.refusing.delete(name);
  await user.click(user.button(/^Redrive all \d+/));
  await user.sees('will be redelivered');
  await mishap();
  await user.click('Redrive');
  await user.sees('No dead letters');
  await expect.poll(() => site.taken.get(name) ?? 0).toBeGreaterThan(0);
});

job('approve waiting devices', 3, async ({ user, site, mishap }) => {
  const [first, second] = [site.name('drone'), site.name('drone')];
  const key = await site.apply(first);
  await site.apply(second);
  await user.enter(site);
  await user.click(await user.entry('Inbox'));
  await user.click(
    user.byKeyboard ? user.row(first).getByLabel('Details') : user.row(first).getByText(first),
  );
  await user.fill('Key shown on the device', key.toUpperCase());
  await user.sees('keys match');
  await mishap();
  await user.click('Approve');
  await user.sees(`Approved ${first}`);
  await expect(user.button('Approve')).toBeEnabled();
  await user.page.keyboard.press('a');
  await user.sees('No devices are waiting');
  for (const name of [first, second]) await site.api('GET', `${COAST}/certificates/${name}`);
});

job('transfer leadership before stopping a node', 2, async ({ user, site, mishap }) => {
  await user.enter(site);
  const dead = await mishap();
  if (dead) {
    await user.sees(`${dead} is down`);
    await user.sees('must keep running');
    await site.startMissing();
  }
  await expect(user.page.getByRole('link', { name: 'follower safe to stop' })).toHaveCount(2);
  await user.click(user.link(/leader transfer leadership first/));
  const leader = await user.page.getByRole('heading', { name: /^node-/ }).innerText();
  await user.click('Transfer leadership');
  await user.sees(/^Safe to stop\./);
  await expect.poll(() => site.leader()).not.toBe(leader);
  await user.jump('/cluster/audit');
  await expect(user.row('transferred leadership').first()).toContainText('accepted');
});

job('read a document, its authors and its history', 1, async ({ user, site, mishap }) => {
  await user.enter(site);
  await user.jump(site.document);
  const fields = user.page.getByRole('table', { name: 'Fields' });
  await expect(fields).toContainText(site.author.slice(0, 8));
  await mishap();
  await user.click(user.field('Timeline'), 'ArrowLeft');
  await user.page.waitForURL(/change=/);
  const number = Number(new URL(user.page.url()).searchParams.get('change'));
  const path = `${FIELD}/documents/${site.document}`;
  const [{ heads }] = await site.api('GET', `${path}/changes?before=${number + 1}`);
  const past: { fields: { value: unknown }[] } = await site.api('GET', `${path}?fields=true&heads=${heads}`);
  await expect(fields.locator('code')).toHaveText(past.fields.map(({ value }) => JSON.stringify(value)));
});

job('revoke a lost device', 2, async ({ user, site, mishap }) => {
  const name = site.name('drone');
  await site.certify(name);
  await user.enter(site);
  await user.jump(name);
  await user.click('Revoke…');
  await user.sees('does not affect');
  await user.fill('Reason', 'lost at sea');
  await user.fill(/to confirm/, name);
  await mishap();
  await user.click('Revoke');
  await user.sees('Revoked at');
  await user.sees('admin revoked a certificate');
  expect(await site.api('GET', `${COAST}/revocations`)).toContainEqual(
    expect.objectContaining({ node_id: name, reason: 'lost at sea' }),
  );
});

job('add a sink and check that it delivers events', 4, async ({ user, site, mishap }) => {
  const name = site.name('billing');
  await user.enter(site);
  await user.click(user.link('Sinks'));
  await user.click('New sink');
  await user.fill('Name', name);
  await user.fill('URL', `${site.webhook}/${name}`);
  await user.fill('Start from', 'the oldest event in the journal');
  await user.click('Send a test');
  await user.sees('Test event delivered');
  await mishap();
  await user.click('Create');
  await user.sees(/whsec_|signing secret was lost/);
  await expect.poll(() => site.taken.get(name)).toBeGreaterThan(1);
});

job('see who changed something, and that the log is intact', 2, async ({ user, site, mishap }) => {
  const sink = await site.sink(site.name('maps'));
  await site.api('PATCH', sink, { filter: { collections: ['positions'] } });
  await user.enter(site, sink);
  await expect(user.link('Audit log')).toBeVisible();
  await mishap();
  await user.click(user.link('Audit log'));
  await user.sees('2 entries verified in this browser');
  await user.click(user.row('admin updated a sink').getByLabel('Details'));
  await user.sees('positions');
});

job('check whether a person can revoke certificates, and grant it', 4, async ({ user, site, mishap }) => {
  const name = `${site.name('ana')}@example.com`;
  await user.enter(site);
  await user.click(await user.entry('Access'));
  await user.click(user.link('Check access'));
  await user.fill('Person', name);
  await expect(user.field('Identity provider')).toHaveValue('sso');
  await user.fill('Permission', 'certificate:revoke');
  await user.fill('Organization', 'acme');
  await user.page.keyboard.press('Enter');
  await user.sees(/^Denied\.$/);
  await user.click('Grant…');
  await expect(user.field('Role')).toHaveValue('enrollment-officer');
  await mishap();
  await user.click('Grant');
  await user.sees(/^Allowed\.$/);
});

job('create a formation and a token for 20 devices', 4, async ({ user, site, mishap }) => {
  const name = site.name('depot');
  await user.enter(site);
  await user.click(user.link('acme'));
  await user.act('New formation', { ID: name });
  await user.fill('Max uses', '20');
  await mishap();
  await user.click('Create');
  await user.sees('peat-gateway mesh-node');
  const [, command] = await user.dialog.locator('pre').allInnerTexts();
  await site.startMissing();
  const device = site.startOnDevice(name, command);
  await eventually(async () => {
    const tokens: { revoked: boolean }[] = await site.api('GET', `/orgs/acme/formations/${name}/tokens`);
    expect(tokens.filter(({ revoked }) => !revoked)).toMatchObject([{ max_uses: 20, uses: 1 }]);
  });
  await end(device);
  await site.api('DELETE', `/orgs/acme/formations/${name}`);
});

job('see which node blocks an upgrade, and finish it', 2, async ({ user, spare, mishap }) => {
  needs(PREVIOUS, 'the previous build');
  await spare.foundHalfUpgraded();
  // A node that is down blocks an upgrade, whatever its build.
  if (!PREVIOUS_HAS_OLDER_VERSION) {
    await spare.kill(({ name }) => name === 'node-3');
    await spare.leader();
  }
  await user.enter(spare);
  await expect(user.link(/is blocked.*node-3/)).toBeVisible();
  await spare.kill(({ name }) => name === 'node-3');
  await spare.startMissing();
  await user.sees('can be finished');
  const { to } = (await spare.api('GET', '/cluster')).upgrade;
  await user.click('Finish…');
  await user.fill(/to confirm/, String(to));
  const dead = await mishap(spare);
  if (dead) {
    await expect(user.field(new RegExp(`Proceed without ${dead}`))).toBeVisible();
    await spare.startMissing();
    await user.sees('can be finished');
  }
  await user.submit();
  await eventually(async () => expect((await spare.api('GET', '/cluster')).version).toBe(to));
});
