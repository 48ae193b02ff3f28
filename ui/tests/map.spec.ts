import { writeFileSync } from 'node:fs';
import { BINARY, type Cluster, end, eventually, freePort } from './support/cluster';
import { inspect } from './support/looks';
import { expect, test } from './support/test';

const TILE = '<svg xmlns="http://www.w3.org/2000/svg" width="256" height="256"/>';

/** Creates a formation with a device that writes what the test gives it. */
async function deviceIn(cluster: Cluster, org_id: string) {
  const [path, address] = [`/orgs/${org_id}/formations/fleet`, `127.0.0.1:${await freePort()}`];
  await cluster.api('POST', `/orgs/${org_id}/formations`, {
    app_id: 'fleet',
    static_peers: [`unit@${address}`],
  });
  const file = `${cluster.directory}/${org_id}.credentials`;
  writeFileSync(file, (await cluster.api('GET', `${path}/credentials`)).credentials, { mode: 0o600 });
  const options = ['--name', 'unit', '--bind', address, '--credentials', file, '--stdin'];
  const node = cluster.run('unit', [BINARY, 'mesh-node', ...options]);
  const write = (key: string, json: object) => node.stdin!.write(`${JSON.stringify({ key, json })}\n`);
  return { path, write, stop: () => end(node) };
}

test('documents with coordinates move on the map, and their versions can be compared', async ({
  user,
  site,
  page,
}) => {
  const { path, write, stop } = await deviceIn(site, await site.organization());
  const ferry = (latitude: number, rest: object) =>
    write('ships:ferry', { name: 'Ferry', position: { latitude, longitude: 4.5 }, ...rest });
  await user.enter(site, `${path}/map`);
  await user.sees('No document has coordinates');
  await inspect(user, 'empty-map');
  ferry(54, { moored: true });
  write('ships:tug', { lat: 57.7, lon: 11.9 });
  write('notes:crew', { text: 'no position' });
  await user.sees('2 documents on the map');
  const markers = page.getByRole('application').locator('.unit');
  const isFerryNorth = async () => {
    const [tug, ferry] = await markers
      .locator('.target')
      .evaluateAll((all) => all.map((one) => one.getBoundingClientRect().y));
    return ferry < tug;
  };
  await expect(markers).toHaveText([/^\s*ships:tug \d+ s/, /^\s*Ferry \d+ s/]);
  expect(await isFerryNorth()).toBe(false);
  await inspect(user, 'map');

  ferry(63.4, { knots: 12 });
  await expect(user.row('ships:ferry')).toContainText('63.40000');
  await expect(markers).toHaveCount(2);
  expect(await isFerryNorth()).toBe(true);
  for (let step = 0; step < 3; step++) await user.click('Zoom in');
  await expect(markers).toHaveCount(0);
  await user.click('Show all');
  await markers.last().locator('circle').last().click();
  await user.click(user.link('Open document'));

  await user.click(user.link('Compare'));
  await expect(user.row('position.latitude').getByRole('cell')).toHaveText([
    'position.latitude',
    '54',
    '63.4',
  ]);
  await expect(user.row('moored').getByRole('cell')).toHaveText(['moored', 'true', 'absent']);
  await user.sees('3 differences in 5 fields');
  await user.fill('Fields', 'all');
  await expect(user.row('"Ferry"')).toContainText('same');
  await inspect(user, 'compare');
  await user.fill('From change', '9');
  await user.sees('Enter change numbers from 1 to 2');
  await stop();
});

// Without the `user` fixture, which fails a test on any cross-origin request.
test('the map shows the tiles of a configured server, and says when they fail', async ({ spare, page }) => {
  let status = 200;
  const server = await spare.serve((_, response) =>
    response.writeHead(status, { 'content-type': 'image/svg+xml' }).end(status === 200 ? TILE : ''),
  );
  spare.settings = {
    PEAT_ADMIN_TOKEN: undefined,
    PEAT_UI_TILE_URL: `${server}/{z}/{x}/{y}.svg`,
    PEAT_UI_TILE_CREDIT: '© Survey Office',
  };
  await spare.found(1);
  await spare.api('POST', '/orgs', { org_id: 'acme', display_name: 'Acme' });
  const { path, write } = await deviceIn(spare, 'acme');
  write('units:one', { lat: 52.52, lon: 13.4 });
  await page.goto(`${spare.url}/_${path}/map`);
  await expect(page.getByText('Tiles: © Survey Office')).toBeVisible();
  const tile = page.locator(`img[src="${server}/5/17/10.svg"]`);
  await eventually(async () =>
    expect(await tile.evaluate((image: HTMLImageElement) => image.naturalWidth)).toBe(256),
  );
  status = 503;
  await page.getByRole('button', { name: 'Zoom in' }).click();
  await expect(page.getByText('Tiles failed to load')).toBeVisible();
});
