// No role is offered a button whose request the gateway would deny.

import { readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { fleetWithPages, turnTo } from './support/everyPage';
import { expect, test } from './support/test';
import type { User } from './support/user';

const ENABLED = 'main button[aria-disabled=false]';

/** The table against which the gateway's own tests check each route's authorization. */
const ROUTES = readFileSync('../tests/it/access/routes.txt', 'utf8')
  .split('\n')
  .filter((line) => /^[A-Z]/.test(line))
  .map((line) => {
    const [methods, path, permissions] = line.split(' ');
    return {
      methods: methods.split(','),
      path: new RegExp(`^${path.split('?')[0].replace(/\{\w+\}/g, '[^/]+')}$`),
      permissions: permissions === '-' ? [] : permissions.replace('~', '').split('+'),
    };
  });

/** Answers every write with an error, and returns the list to which it adds the permissions that each one needs. */
async function interceptWrites(page: Page): Promise<string[][]> {
  const needed: string[][] = [];
  await page.route(
    ({ pathname }) => !pathname.startsWith('/_/'),
    (route) => {
      const method = route.request().method();
      if (method === 'GET') return route.fallback();
      const { pathname } = new URL(route.request().url());
      const known = ROUTES.find(({ methods, path }) => methods.includes(method) && path.test(pathname));
      needed.push(known?.permissions ?? [`the unknown route ${method} ${pathname}`]);
      return route.fulfill({ status: 409, json: { code: 'conflict', detail: 'intercepted' } });
    },
  );
  return needed;
}

/** Presses a button, and submits its dialog with any text in the required fields. */
async function attempt(user: User, label: string) {
  const { page } = user;
  await user.click(page.locator(ENABLED).filter({ hasText: label }).first());
  if (!(await page.locator('dialog[open] form').count())) {
    await expect(page.locator('main button[aria-disabled=true]:not([title])')).toHaveCount(0);
    if (await user.button('I have saved it').count()) await user.click('I have saved it');
    return;
  }
  for (const field of await user.dialog.locator(':is(input, textarea)[aria-required=true]:visible').all())
    if (!(await field.inputValue())) await field.fill('1');
  for (const prompt of await user.dialog.getByText(/^Type .* to confirm$/).allInnerTexts())
    await user.fill(prompt, prompt.slice('Type '.length, -' to confirm'.length));
  await user.click(user.dialog.locator('button.primary'));
  await expect(page.getByText('Working…')).toHaveCount(0);
  const close = user.button(/^(Cancel|I have saved it)$/);
  if (await page.locator('dialog[open]').count()) await user.click(close);
}

async function enabledButtons(page: Page, path: string): Promise<string[]> {
  await turnTo(page, path);
  const labels = await page.locator(`${ENABLED}:visible`).allInnerTexts();
  return [...new Set(labels.map((label) => label.split('\n')[0].trim()))];
}

test('every role has the permissions for each button that it can press', async ({ user, spare, page }) => {
  test.setTimeout(1_200_000);
  const fleet = await fleetWithPages(spare, { callsign: 'Hawk', lat: 48.1, lon: 11.6 });
  const paths = fleet.paths.filter((path) => !path.startsWith('/help'));
  const roles = await spare.api('GET', '/access/roles');
  await user.enter(spare);
  const writes = await interceptWrites(page);

  const needs = new Map<string, string[]>();
  for (const path of paths) {
    for (const label of await enabledButtons(page, path)) {
      await attempt(user, label);
      const sent = writes.splice(0);
      if (sent.length) needs.set(`${path} ${label}`, sent.flat());
      await turnTo(page, path);
    }
  }
  expect(needs.size).toBeGreaterThan(80);

  for (const { role, scope, permissions } of roles) {
    const org_id = scope === 'platform' ? undefined : 'acme';
    const { secret } = await spare.api('POST', '/access/tokens', { name: role, role, org_id });
    await page.context().clearCookies();
    await user.enter(spare, '/', secret);
    for (const path of paths) {
      for (const label of await enabledButtons(page, path)) {
        const lacking = needs.get(`${path} ${label}`)?.filter((one) => !permissions.includes(one));
        expect.soft(lacking ?? [], `${role}: ${label} on ${path}`).toEqual([]);
      }
    }
  }
});
