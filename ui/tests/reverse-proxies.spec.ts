import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { eventually, freePort } from './support/cluster';
import { enrollDevice, foundFleet } from './support/fleet';
import { expect, test } from './support/test';

test.use({ ignoreHTTPSErrors: true });

for (const proxy of ['nginx', 'haproxy'])
  test(`the UI works below a path of ${proxy}`, async ({ user, spare, page }) => {
    const port = await freePort();
    const root = `https://localhost:${port}/peat`;
    await foundFleet(spare, { PEAT_TRUSTED_PROXIES: '127.0.0.1', PEAT_PUBLIC_URL: root });
    const script = resolve('../tests/servers/reverse-proxy');
    const command = [script, proxy, `${spare.directory}/proxy`, `${port}`, `${spare.nodes[0]!.port}`];
    spare.run(proxy, command, { HOME: process.env.HOME, XDG_CACHE_HOME: process.env.XDG_CACHE_HOME });
    await eventually(async () => expect(await page.request.get(`${root}/readyz`)).toBeOK());
    const strays: string[] = [];
    page.on('request', (request) => request.url().startsWith(`${root}/`) || strays.push(request.url()));

    await page.goto(`${root}/`);
    await page.locator('input[type=password]').fill(spare.token);
    await page.keyboard.press('Enter');
    await expect(user.button(/^Jump to/)).toBeVisible();
    await page.goto(`${root}/_/orgs/acme/formations/field/documents`);
    const truck = await enrollDevice(spare, 'truck');
    truck.write('tracks:ship//7', { lat: 54, lon: 10, name: 'Petrel' });
    await user.click(user.link('tracks:ship//7'));
    await user.sees('Petrel');
    await page.reload();
    await user.sees('Petrel');
    for (const href of await page
      .locator('a[href^="/"]')
      .evaluateAll((all) => all.map((one) => one.getAttribute('href'))))
      expect(href).toMatch(/^\/peat\//);

    await page.goto(`${root}/_/orgs/acme/formations/field/map`);
    await expect(page.locator('.leaflet-container')).toBeVisible();
    await page.goto(`${root}/_/orgs/acme/audit`);
    const [download] = await Promise.all([page.waitForEvent('download'), user.link('Export CSV').click()]);
    expect(readFileSync(await download.path(), 'utf8')).toContain('field');

    await page.goto(`${root}/_/orgs/acme/formations/field/documents/${encodeURIComponent('tracks:ship//7')}`);
    await user.act('Erase…', { Reason: 'spill' });
    await user.sees('It was erased.');
    expect(strays).toEqual([]);
    await truck.stop();
  });
