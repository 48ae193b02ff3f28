import { PREVIOUS, PREVIOUS_HAS_OLDER_VERSION, eventually } from './support/cluster';
import { inspectLooks } from './support/looks';
import { COAST, FIELD, PROVIDER } from './support/site';
import { expect, needs, test } from './support/test';
import { signInAtProvider } from './support/user';

test('tabs share one stream, which survives the loss of its node and its tab', async ({
  user,
  site,
  context,
}) => {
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

test('if a proxy buffers the stream, the page reports it and polls instead', async ({ user, site }) => {
  site.balancer.swallowsStreams = true;
  await user.enter(site, `${COAST}/certificates`);
  await user.sees('Every 5 s');
  await user.sees((await site.certify(site.name('buoy'))).node_id);
});

test('once all nodes serve a new UI, the next link click loads it', async ({ user, site, page }) => {
  const first = page.waitForResponse((response) => response.request().method() === 'HEAD');
  await user.enter(site, '/help');
  await first;
  await page.route('**/_/', (route) => route.fulfill({ headers: { etag: '"newer"' } }));
  let loads = 0;
  page.on('load', () => loads++);
  // The page checks for a new UI whenever its stream reconnects.
  site.balancer.cutStreams();
  await eventually(async () => {
    await user.click(user.link(page.url().endsWith('/help') ? 'Access' : 'Help'));
    expect(loads).toBeGreaterThan(0);
  });
});

test('a token whose response was lost is revoked and recreated, and its secret is never stored', async ({
  user,
  site,
  page,
}) => {
  await user.enter(site, `${COAST}/tokens`);
  site.balancer.losesNextAnswer = true;
  await user.act('New token', { Label: 'lost once' });
  await user.sees('lost in transit');
  await page.keyboard.press('Escape');
  await page.keyboard.press('Escape');
  const secret = await user.dialog.locator('pre').first().innerText();
  await user.click('I have saved it');
  await expect(user.row('lost once')).toHaveCount(2);
  await expect(user.row('lost once').filter({ hasText: 'revoked' })).toHaveCount(1);
  expect(
    await page.evaluate(() =>
      JSON.stringify([localStorage, sessionStorage, location.href, document.body.innerText]),
    ),
  ).not.toContain(secret);
});

test('if the session ends while a form is open, the write succeeds after signing in again', async ({
  user,
  site,
  page,
  context,
}) => {
  needs(PROVIDER, 'an OpenID provider');
  await user.enterAs('ann', site, `${FIELD}/tokens`);
  await user.click('New token');
  await user.fill('Label', 'typed before the end');
  // The session is revoked while the write is in flight.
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
  await Promise.all([page.waitForResponse('**/orgs/acme/tokens'), user.click('Create')]);
  const [popup] = await Promise.all([context.waitForEvent('page'), user.click(user.link(/^Sign in with/))]);
  await signInAtProvider(popup, 'ann');
  await user.click('I have saved it');
  await expect(user.row('typed before the end')).toContainText('ann@example.com');
});

test('an idle session can be extended two minutes before it expires, even from a form', async ({
  user,
  site,
  page,
}) => {
  await user.enter(site, '/orgs');
  // The idle timeout is 30 minutes, so the page gets an earlier expiry until it reports activity.
  const session = await page.evaluate(async () => (await fetch('/session')).json());
  let staying = false;
  await page.route('**/session', (route) =>
    staying ? route.continue() : route.fulfill({ json: { ...session, idle_until: session.now + 100_000 } }),
  );
  await page.reload();
  await expect(user.button('Stay signed in')).toBeVisible();
  await user.click('New organization');
  await user.fill('ID', 'unsent');
  await expect(user.button('Stay signed in')).toBeVisible();
  staying = true;
  await Promise.all([
    page.waitForRequest(
      (request) => request.url().endsWith('/session') && !request.headers()['x-peat-background'],
    ),
    user.click('Stay signed in'),
  ]);
  await expect(page.getByText('Your session expires')).toHaveCount(0);
  await expect(user.field('ID')).toHaveValue('unsent');
});

test('two edits of one sink are merged, and a draft survives a reload without its secrets', async ({
  user,
  site,
  page,
}) => {
  const sink = await site.sink(site.name('shared'));
  await user.enter(site, sink);
  await user.click('Edit…');
  await user.fill('Collections', 'mine');
  await user.click(page.getByText('More settings'));
  await user.fill('Bearer token', 'not-in-a-draft');
  await page.reload();
  await user.click('Edit…');
  await expect(user.field('Bearer token')).toHaveValue('');
  await site.api('PATCH', sink, { filter: { app_ids: ['field'], collections: ['theirs'] } });
  await user.sees(/admin changed Formations, Collections\s+(just now|.* ago)/);
  await user.click('Keep mine');
  await user.click('Save');
  await user.sees("This widens the filter to more collections ('mine').");
  await user.click('Save anyway');
  await user.sees('Saved.');
  expect((await site.api('GET', sink)).filter).toMatchObject({ app_ids: ['field'], collections: ['mine'] });
  await site.api('DELETE', sink);
  await user.sees('admin deleted this sink');
});

test('without a quorum, pages load with a warning and recover automatically', async ({
  user,
  site,
  page,
}) => {
  site.balancer.ports = [site.nodes[0].port];
  await user.enter(site, '/orgs/acme');
  await expect(user.link('field')).toBeVisible();
  await site.kill(({ name }) => name !== 'node-1');
  await page.reload();
  await user.sees(/Unreachable:\s+node-\d, node-\d/);
  await expect(user.link('field')).toBeVisible();
  await expect(user.button('New formation')).toBeDisabled();

  // Once the node reports the loss, no read waits for its timeout.
  await eventually(async () => expect((await site.api('GET', '/health')).leaderless).toBe(true));
  await page.goto('about:blank');
  // A consistent read that never returns shows that the page doesn't depend on it.
  await page.route('**/session', () => undefined);
  await page.goto(`${site.url}/_/`);
  await user.sees('The current state of formations, devices and sinks is unknown');
  await expect(user.link(/^archive/)).toContainText('unknown');
  // The overview has room for five formations, and earlier tests may have left more.
  await expect(user.link(/ · \d+ document/)).toContainText('unknown');
  await expect(user.link(/^node-1 no quorum/)).toBeVisible();
  await inspectLooks(user, 'no-quorum');
  await page.unroute('**/session');
  await user.jump('/orgs/acme');
  await site.startMissing();
  await expect(user.button('New formation')).toBeEnabled();
});

test('an audit log that was altered, or differs from the one seen before, is reported', async ({
  user,
  site,
  page,
}) => {
  await user.enter(site, '/orgs/acme/audit');
  await page.waitForFunction(() => localStorage['peat.witness acme']);
  await page.reload();
  await user.sees('consistent with the log seen at');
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
  await user.sees('This log differs from the one that this browser saw');
});

test('a route missing on a node affects only its section, and large integers stay exact', async ({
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
  await user.sees('Upgrade every node and finish the upgrade');
  await expect(user.link('field')).toBeVisible();
  await user.jump(`${FIELD}/documents/large`);
  await user.sees('73314510714175489');
});

test('during an upgrade, an action that needs the new version names the blocking node', async ({
  user,
  page,
  spare,
}) => {
  needs(PREVIOUS, 'the previous build');
  await spare.foundHalfUpgraded();
  if (!PREVIOUS_HAS_OLDER_VERSION) {
    const status = await spare.api('GET', '/cluster');
    status.nodes.find(({ name }: { name: string }) => name === 'node-3').supports[1] = status.version;
    // The stream would replace this status with the real one, so it never opens.
    await page.route(/\/watch\b/, () => {});
    await page.route(
      (url) => url.pathname === '/cluster',
      (route) => route.fulfill({ json: status }),
    );
  }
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
  await user.click('Create');
  await user.sees('Upgrade node-3 and finish the upgrade');
});
