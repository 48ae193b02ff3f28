import { PREVIOUS, eventually } from './support/cluster';
import { COAST, FIELD, PROVIDER } from './support/site';
import { expect, needs, test } from './support/test';
import { signInAtProvider } from './support/user';

test('tabs share one stream, which outlives its node and its tab', async ({ user, site, context }) => {
  await user.enter(site);
  await expect.poll(() => site.balancer.streams.size).toBe(1);
  const other = await context.newPage();
  await other.goto(`${site.url}/_${COAST}/certificates`);
  const showsNewDevice = async () => {
    const { node_id } = await site.certify(site.name('buoy'));
    await expect(other.getByText(node_id)).toBeVisible();
    await expect.poll(() => site.balancer.streams.size).toBe(1);
  };
  await showsNewDevice();
  await site.kill(({ port }) => [...site.balancer.streams.values()].includes(port));
  await showsNewDevice();
  await user.page.close();
  await showsNewDevice();
});

test('where a proxy swallows the stream, the page says so and asks instead', async ({ user, site }) => {
  site.balancer.swallowsStreams = true;
  await user.enter(site, `${COAST}/certificates`);
  await user.sees('Every 5 s');
  await user.sees((await site.certify(site.name('buoy'))).node_id);
});

test('once all nodes serve another UI, the next link loads it', async ({ user, site, page }) => {
  const first = page.waitForResponse((response) => response.request().method() === 'HEAD');
  await user.enter(site, '/help');
  await first;
  await page.route('**/_/', (route) => route.fulfill({ headers: { etag: '"newer"' } }));
  let loads = 0;
  page.on('load', () => loads++);
  // The page compares whenever its stream is opened anew.
  site.balancer.cutStreams();
  await eventually(async () => {
    await user.click(user.link(page.url().endsWith('/help') ? 'Access' : 'Help'));
    expect(loads).toBeGreaterThan(0);
  });
});

test('a token whose answer was lost is revoked and made anew, and its secret is kept nowhere', async ({
  user,
  site,
  page,
}) => {
  await user.enter(site, `${COAST}/tokens`);
  site.balancer.losesNextAnswer = true;
  await user.act('New token', { Label: 'lost once' });
  await user.sees('lost on the way');
  await page.keyboard.press('Escape');
  await page.keyboard.press('Escape');
  const secret = await user.dialog.locator('pre').first().innerText();
  await user.click('I have it');
  await expect(user.row('lost once')).toHaveCount(2);
  await expect(user.row('lost once').filter({ hasText: 'revoked' })).toHaveCount(1);
  expect(
    await page.evaluate(() =>
      JSON.stringify([localStorage, sessionStorage, location.href, document.body.innerText]),
    ),
  ).not.toContain(secret);
});

test('a session that ends in a form is renewed over it, and the write goes through', async ({
  user,
  site,
  page,
  context,
}) => {
  needs(PROVIDER, 'an OpenID provider');
  await user.enterAs('ann', site, `${FIELD}/tokens`);
  await user.click('New token');
  await user.fill('Label', 'typed before the end');
  // The session ends while the write is on its way.
  await page.route(
    '**/orgs/acme/tokens',
    async (route) => {
      await site.api(
        'DELETE',
        `/access/sessions/${(await page.evaluate(async () => (await fetch('/session')).json())).session_id}`,
      );
      await context.clearCookies();
      await route.continue();
    },
    { times: 1 },
  );
  await Promise.all([page.waitForResponse('**/orgs/acme/tokens'), user.click('Make')]);
  const [popup] = await Promise.all([context.waitForEvent('page'), user.click(user.link(/^Sign in with/))]);
  await signInAtProvider(popup, 'ann');
  await user.click('I have it');
  await expect(user.row('typed before the end')).toContainText('ann@example.com');
});

test('two minutes before an idle session ends, Stay prolongs it, also from within a form', async ({
  user,
  site,
  page,
}) => {
  await user.enter(site, '/orgs');
  // The idle time is half an hour, so the page is told of an earlier end until it reports a use.
  const session = await page.evaluate(async () => (await fetch('/session')).json());
  let staying = false;
  await page.route('**/session', (route) =>
    staying ? route.continue() : route.fulfill({ json: { ...session, idle_until: session.now + 100_000 } }),
  );
  await page.reload();
  await expect(user.button('Stay')).toBeVisible();
  await user.click('New organisation');
  await user.fill('Id', 'unsent');
  await expect(user.button('Stay')).toBeVisible();
  staying = true;
  await Promise.all([
    page.waitForRequest(
      (request) => request.url().endsWith('/session') && !request.headers()['x-peat-background'],
    ),
    user.click('Stay'),
  ]);
  await expect(page.getByText('your session ends')).toHaveCount(0);
  await expect(user.field('Id')).toHaveValue('unsent');
});

test('two edits of one sink are merged, and a draft survives a reload without its secrets', async ({
  user,
  site,
  page,
}) => {
  const sink = await site.sink(site.name('shared'));
  await user.enter(site, sink);
  await user.click('Change…');
  await user.fill('Collections', 'mine');
  await user.click(page.getByText('More settings'));
  await user.fill('Bearer token', 'not-in-a-draft');
  await page.reload();
  await user.click('Change…');
  await expect(user.field('Bearer token')).toHaveValue('');
  await site.api('PATCH', sink, { filter: { app_ids: ['field'], collections: ['theirs'] } });
  await user.sees(/admin changed Formations, Collections\s+(just now|.* ago)/);
  await user.click('Keep mine');
  await user.click('Save');
  await user.sees('Saved.');
  expect((await site.api('GET', sink)).filter).toMatchObject({ app_ids: ['field'], collections: ['mine'] });
  await site.api('DELETE', sink);
  await user.sees('admin deleted this sink');
});

test('without a majority, pages load and say so, and recover by themselves', async ({ user, site, page }) => {
  site.balancer.ports = [site.nodes[0].port];
  await user.enter(site, '/orgs/acme');
  await expect(user.link('field')).toBeVisible();
  await site.kill(({ name }) => name !== 'node-1');
  await page.reload();
  await user.sees(/Missing: node-\d, node-\d/);
  await expect(user.link('field')).toBeVisible();
  await expect(user.button('New formation')).toBeDisabled();
  await site.startMissing();
  await expect(user.button('New formation')).toBeEnabled();
});

test('an audit log that was altered, or is not the one seen before, is reported', async ({
  user,
  site,
  page,
}) => {
  await user.enter(site, '/orgs/acme/audit');
  await page.waitForFunction(() => localStorage['peat.witness acme']);
  await page.reload();
  await user.sees('the same chain as at');
  await page.evaluate(() => {
    localStorage['peat.witness acme'] = JSON.stringify({ number: 1, hash: 'another', at: Date.now() });
  });
  const [newest, ...older] = await site.api('GET', '/orgs/acme/audit');
  await page.route(
    ({ pathname }) => pathname === '/orgs/acme/audit',
    (route) => route.fulfill({ json: [{ ...newest, target: 'other' }, ...older] }),
  );
  await page.reload();
  await user.sees('does not match its hash');
  await user.sees('This is not the log that this browser saw');
});

test('a node that lacks a route costs only that part, and large integers stay exact', async ({
  user,
  site,
  page,
}) => {
  await page.route('**/usage*', (route) => route.continue({ url: `${site.url}/not-in-this-build` }));
  await page.route('**/documents/large?*', (route) =>
    route.fulfill({
      body: '{"changes":1,"fields":[{"path":["weight"],"type":"uint","value":73314510714175489,"concurrent":[]}]}',
    }),
  );
  await user.enter(site, '/orgs/acme');
  await user.sees('This needs every node upgraded');
  await expect(user.link('field')).toBeVisible();
  await user.jump(`${FIELD}/documents/large`);
  await user.sees('73314510714175489');
});

test('during an upgrade, an act that is too new names the node that holds it back', async ({
  user,
  page,
  spare,
}) => {
  needs(PREVIOUS, 'the build before');
  await spare.foundHalfUpgraded();
  await user.enter(spare, '/access/tokens');
  await user.click('New API token');
  await user.fillAll({ Name: 'early', Role: 'monitor' });
  // The current version adds no action that the previous one rejects, so the rejection is injected.
  // The name of the node still comes from the real cluster.
  const json = { code: 'version_not_enabled', detail: 'this needs a newer cluster version' };
  await page.route(
    (url) => url.pathname.endsWith('tokens'),
    (route) =>
      route.request().method() === 'POST' ? route.fulfill({ status: 409, json }) : route.continue(),
  );
  await user.click('Make');
  await user.sees('This needs node-3 upgraded');
});
