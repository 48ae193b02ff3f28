import { renameSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { TileType } from 'pmtiles';
import type { Cluster } from './support/cluster';
import { colorAt, deviceIn, viewOf } from './support/map';
import { expect, test } from './support/test';
import { archiveOf, westernHalf } from './support/tiles';
import { User } from './support/user';

const [RED, BLUE] = ['#ff0000', '#0000ff'];
const [LAND, SEA, DARK_LAND, DARK_SEA] = ['#ffffff', '#d5e5f7', '#23282e', '#121f33'];
/** The western half is red, and the eastern half blue. */
const IMAGE = `<svg xmlns="http://www.w3.org/2000/svg" width="256" height="256">
  <path d="M0 0h128v256H0z" fill="${RED}"/><path d="M128 0h128v256H128z" fill="${BLUE}"/></svg>`;
/** A tile in Berlin, and its center. */
const TILE = { z: 12, x: 2200, y: 1343 };
const CENTER = { lat: 52.509535, lon: 13.40332 };

/** Starts a node with these settings, and returns the path of a map with two units around the tile's center. */
async function mapIn(cluster: Cluster, settings: Cluster['settings']) {
  cluster.settings = settings;
  await cluster.found(1);
  await cluster.api('POST', '/orgs', { org_id: 'acme', display_name: 'Acme' });
  const { path, write } = await deviceIn(cluster, 'acme');
  write('units:one', { lat: CENTER.lat - 0.001, lon: CENTER.lon });
  write('units:two', { lat: CENTER.lat + 0.001, lon: CENTER.lon });
  return `${path}/map`;
}

// Without the `user` fixture, which fails a test on any cross-origin request.
test("the map opens on a server's tiles, enlarges its last zoom, and says when they fail", async ({
  spare,
  page,
}) => {
  let isUp = true;
  const server = await spare.serve(({ url }, response) =>
    url === `/${TILE.z}/${TILE.x}/${TILE.y}.svg` && isUp
      ? response.writeHead(200, { 'content-type': 'image/svg+xml', 'cache-control': 'no-store' }).end(IMAGE)
      : response.writeHead(isUp ? 404 : 503).end(),
  );
  const path = await mapIn(spare, {
    PEAT_ADMIN_TOKEN: undefined,
    PEAT_UI_TILE_URL: `${server}/{z}/{x}/{y}.svg`,
    PEAT_UI_TILE_CREDIT: '© Survey Office',
  });
  await page.goto(`${spare.url}/_${path}`);
  await expect(page.getByText('2 documents on the map')).toBeVisible();
  await expect(page.getByText('Tiles: © Survey Office')).toBeVisible();
  // At the tile's own size, these points would be outside it.
  const colors = () => Promise.all([-300, 300].map((eastPx) => colorAt(page, eastPx)));
  await expect.poll(colors).toEqual([RED, BLUE]);
  await page.getByRole('application').hover();
  await page.mouse.wheel(0, -600);
  await expect.poll(() => viewOf(page)[2]).toBeGreaterThan(15);
  await expect.poll(colors).toEqual([RED, BLUE]);
  await expect(page.getByText('Tiles failed to load')).toBeHidden();

  isUp = false;
  await page.reload();
  await expect(page.getByText('Tiles failed to load')).toBeVisible();
  expect(await colors()).toEqual([LAND, LAND]);
  isUp = true;
  await expect.poll(colors).toEqual([RED, BLUE]);
  await expect(page.getByText('Tiles failed to load')).toBeHidden();
});

test('the map draws the raster or vector tiles of an archive, also beyond its last zoom', async ({
  user,
  spare,
  page,
}) => {
  const file = `${spare.directory}/city.pmtiles`;
  function install(type: TileType, bytes: Buffer, metadata: object) {
    writeFileSync(`${file}.new`, archiveOf(type, { ...TILE, bytes }, metadata));
    renameSync(`${file}.new`, file);
  }
  await page.setContent(IMAGE);
  const attribution = '<a href="https://example.com">&copy; Survey Office</a>';
  install(TileType.Png, await page.locator('svg').screenshot(), { attribution });
  const path = await mapIn(spare, { PEAT_UI_TILE_URL: pathToFileURL(file).href });
  await user.enter(spare, `${path}?view=${CENTER.lat},${CENTER.lon},16`);
  const colors = () => Promise.all([-300, 300].map((eastPx) => colorAt(page, eastPx)));
  await expect.poll(colors).toEqual([RED, BLUE]);
  await user.sees('Tiles: © Survey Office.');

  for (const id of ['water', 'water_polygons']) {
    install(TileType.Mvt, westernHalf(id), { vector_layers: [{ id }] });
    await page.reload();
    await expect.poll(colors).toEqual([SEA, LAND]);
  }
  await page.emulateMedia({ colorScheme: 'dark' });
  await expect.poll(colors).toEqual([DARK_SEA, DARK_LAND]);
  await page.emulateMedia({ colorScheme: 'light' });
  // Outside the archive, the outlines show the sea west of Elba.
  await page.goto(`${spare.url}/_${path}?view=42.78,10.1,13`);
  await page.locator('.leaflet-tile-loaded').first().waitFor();
  await expect(page.locator('.leaflet-tile:not(.leaflet-tile-loaded)')).toHaveCount(0);
  expect(await colors()).toEqual([SEA, LAND]);
  await page.goto(`${spare.url}/_${path}`);

  install(TileType.Mvt, westernHalf('parcels'), { vector_layers: [{ id: 'parcels' }] });
  await page.reload();
  await user.sees('The tile archive has no layers of');
  writeFileSync(file, '');
  await page.reload();
  await user.sees('Failed to read the tile archive');
  expect(await colors()).toEqual([LAND, LAND]);
});

// Without the `user` fixture, because the library logs each tile that fails.
test('a regional archive leaves the outlines around it, draws its first zoom, and returns after a cut', async ({
  spare,
  page,
  context,
}) => {
  const file = `${spare.directory}/region.pmtiles`;
  const metadata = { vector_layers: [{ id: 'water' }] };
  function install(tile: typeof TILE, bounds: number[]) {
    writeFileSync(
      `${file}.new`,
      archiveOf(TileType.Mvt, { ...tile, bytes: westernHalf('water') }, metadata, bounds),
    );
    renameSync(`${file}.new`, file);
  }
  // This quarter of the world has no sea in the Pacific, and its bounds are a small area there.
  install({ z: 1, x: 1, y: 0 }, [149.9, 19.9, 150.1, 20.1]);
  const path = await mapIn(spare, { PEAT_UI_TILE_URL: pathToFileURL(file).href });
  const user = new User(page);
  await user.enter(spare, `${path}?view=20,150,10`);
  await expect.poll(() => colorAt(page, 0)).toBe(LAND);
  await expect(page.locator('.leaflet-tile:not(.leaflet-tile-loaded)')).toHaveCount(0);
  expect([await colorAt(page, -200), await colorAt(page, 200)]).toEqual([SEA, SEA]);

  install(TILE, [13, 52, 14, 53]);
  await page.goto(`${spare.url}/_${path}?view=${CENTER.lat},${CENTER.lon},${TILE.z - 1}`);
  await page.locator('.leaflet-tile-loaded').first().waitFor();
  await context.setOffline(true);
  await user.click('Zoom in');
  await user.sees('Tiles failed to load');
  await context.setOffline(false);
  await expect.poll(() => colorAt(page, -80)).toBe(SEA);
  await expect(page.getByText('Tiles failed to load')).toBeHidden();
});
