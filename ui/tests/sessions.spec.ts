// Only people keep a session alive, an ended session sends nothing, and erased content leaves every page.

import type { Page, Request } from '@playwright/test';
import { KEY, fleetWithPages, turnTo } from './support/everyPage';
import { FIELD } from './support/site';
import { expect, test } from './support/test';

const HAWK = { callsign: 'Hawk', lat: 48.1, lon: 11.6 };
const MINUTE_MS = 60_000;

const isActivity = (request: Request) =>
  request.resourceType() === 'fetch' && !request.headers()['x-peat-background'];

function requestsOf(page: Page): Request[] {
  const requests: Request[] = [];
  page.on('request', (request) => requests.push(request));
  return requests;
}

test('no page reports activity by itself, and any input does', async ({ user, spare, page }) => {
  const { paths } = await fleetWithPages(spare, HAWK);
  await page.clock.install();
  await user.enter(spare);
  const requests = requestsOf(page);
  await page.clock.fastForward(MINUTE_MS);
  for (const path of paths) await turnTo(page, path);
  expect(requests.filter(isActivity).map((request) => request.url())).toEqual([]);

  await turnTo(page, `${FIELD}/map`);
  const { x, y } = (await page.getByRole('application').boundingBox())!;
  await page.mouse.move(x + 50, y + 50);
  for (const input of [
    () => page.mouse.wheel(0, 120),
    () => page.mouse.down(),
    () => page.mouse.move(x + 90, y + 70, { steps: 3 }),
    () => page.getByRole('application').press('ArrowUp'),
  ]) {
    await page.clock.fastForward(MINUTE_MS);
    await Promise.all([page.waitForRequest(isActivity), input()]);
  }
});

test('an ended session shows no content, and sends nothing until the next sign-in', async ({
  user,
  spare,
  page,
}) => {
  await fleetWithPages(spare, HAWK);
  await page.clock.install();
  await user.enter(spare, `${FIELD}/map?unit=${KEY}`);
  await user.sees('1 document on the map');
  const [{ session_id }] = await spare.api('GET', '/access/sessions');
  await spare.api('DELETE', `/access/sessions/${session_id}`);
  await user.sees('Your session has ended');
  await user.fill('Admin token or API token', spare.token);
  expect(await page.locator('body').innerText()).not.toContain('Hawk');

  const requests = requestsOf(page);
  await page.clock.runFor(10 * MINUTE_MS);
  await user.click('Sign in');
  await user.sees('1 document on the map');
  expect(`${requests[0].method()} ${requests[0].url()}`).toBe(`POST ${spare.url}/session`);
});

test('an ended session hides a new secret and an open form until the next sign-in', async ({
  user,
  spare,
  page,
}) => {
  const endAndSignIn = async () => {
    const [{ session_id }] = await spare.api('GET', '/access/sessions');
    await spare.api('DELETE', `/access/sessions/${session_id}`);
    await user.sees('Your session has ended');
    expect((await page.locator('body').innerText()).trim()).toBe((await user.dialog.innerText()).trim());
    await user.fill('Admin token or API token', spare.token);
    await user.click('Sign in');
    await expect(page.getByText('Your session has ended')).toBeHidden();
  };
  await fleetWithPages(spare, HAWK);
  await user.enter(spare, '/access/tokens');
  await user.click('New API token');
  await user.fill('Name', 'kept');
  await endAndSignIn();
  await expect(user.field('Name')).toHaveValue('kept');
  await page.keyboard.press('Escape');

  await user.act('New API token', { Name: 'dashboard', Organization: 'acme' });
  const secret = await user.dialog.locator('pre').innerText();
  await endAndSignIn();
  await expect(user.dialog.locator('pre')).toHaveText(secret);
  await user.click('I have saved it');
});

test('every page is left untouched past the idle timeout, with a live fleet', async ({
  user,
  spare,
  page,
}) => {
  test.setTimeout(10 * MINUTE_MS);
  const { drone, paths } = await fleetWithPages(spare, HAWK);
  let step = 0;
  const moving = setInterval(() => drone.write(KEY, { ...HAWK, lat: 48 + ++step / 1000 }), 1000);
  await user.enter(spare);
  // The page was opened under a longer timeout.
  await spare.shell('peat-gateway cluster settings --session-idle-ms 5m');
  for (const path of paths) await turnTo(page, path);
  await turnTo(page, `${FIELD}/map`);
  await expect(page.getByText('due to inactivity')).toBeVisible({ timeout: 4 * MINUTE_MS });
  await expect(page.getByText('Your session has ended')).toBeVisible({ timeout: 2.5 * MINUTE_MS });
  clearInterval(moving);
});

test('erased content leaves every open page, also a paused one, and the pages visited before', async ({
  user,
  spare,
  page,
  context,
}) => {
  const { paths } = await fleetWithPages(spare, { ...HAWK, callsign: 'Nightjar' });
  await user.enter(spare);
  const revealing = [`${FIELD}/map?at=${Date.now()}`, '/orgs/acme/journal'];
  for (const path of paths) if ((await turnTo(page, path)).includes('Nightjar')) revealing.push(path);
  expect(revealing).toEqual(expect.arrayContaining([`${FIELD}/query`, `${FIELD}/documents/${KEY}`]));
  await turnTo(page, '/help');

  const tabs: Page[] = [];
  for (const path of new Set(revealing)) {
    const tab = await context.newPage();
    await tab.goto(`${spare.url}/_${path}`);
    await expect(tab.locator('main'), path).toContainText('Nightjar');
    // A table below the pointer keeps its rows.
    if (await tab.locator('[data-row]').count()) await tab.locator('[data-row]').first().hover();
    await tab.keyboard.press('p');
    tabs.push(tab);
  }
  await spare.api('POST', `${FIELD}/documents/${KEY}/erase`);
  for (const tab of tabs) await expect(tab.locator('body'), tab.url()).not.toContainText('Nightjar');

  // Without responses, a page can show only what it has kept.
  await page.route(/\/orgs\/acme\/formations\/field\/(query|documents)/, () => {});
  await user.jump(`${FIELD}/query`);
  await expect(user.button('Run query')).toBeVisible();
  expect(await page.locator('main').innerText()).not.toContain('Nightjar');
});
