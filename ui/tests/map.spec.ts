import { inspect } from './support/looks';
import { deviceIn, groundAt, viewOf } from './support/map';
import { expect, test } from './support/test';
import { User } from './support/user';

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
  await page.setViewportSize({ width: 390, height: 700 });
  const onPhone = (await page.getByRole('application').boundingBox())!;
  expect(onPhone.y, 'on a phone, the map starts in the upper half').toBeLessThan(350);
  await user.click('More filters');
  await expect(user.field('Key prefix')).toBeVisible();
  await page.setViewportSize({ width: 1280, height: 800 });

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

test('the wheel, keys and dragging move the map, and its URL restores the view', async ({
  user,
  site,
  page,
}) => {
  const { path, write, stop } = await deviceIn(site, await site.organization());
  write('units:hawk', { callsign: 'Hawk', lat: 42.78, lon: 10.2 });
  await user.enter(site, `${path}/map?view=42.78,10.2,10`);
  const map = page.getByRole('application');
  const scale = map.locator('.leaflet-control-scale');
  await expect(scale).toHaveText('10 km');
  // Elba is land, with the sea 30 km to its west.
  expect([await groundAt(page, 0), await groundAt(page, -270)]).toEqual(['land', 'sea']);

  await map.press('Equal');
  await expect.poll(() => viewOf(page)[2]).toBe(11);
  await expect(scale).toHaveText('5 km');
  await map.hover();
  await page.mouse.wheel(0, -300);
  await expect.poll(() => viewOf(page)[2]).toBeGreaterThan(11);
  await map.press('ArrowUp');
  await expect.poll(() => viewOf(page)[0]).toBeGreaterThan(42.785);

  const marker = map.locator('.unit .target');
  await marker.hover({ force: true });
  await page.mouse.down();
  const start = (await marker.boundingBox())!;
  await page.mouse.move(start.x + 111, start.y + 11, { steps: 5 });
  // A pointer that rests before its release leaves the map no momentum.
  await expect.poll(async () => (await marker.boundingBox())!.x).toBeGreaterThan(start.x + 70);
  await page.mouse.up();
  await expect.poll(() => viewOf(page)[1]).toBeLessThan(10.195);
  await expect(page, 'a drag selects nothing').not.toHaveURL(/unit=/);

  const before = (await marker.boundingBox())!;
  await page.reload();
  const after = (await marker.boundingBox())!;
  expect(Math.hypot(after.x - before.x, after.y - before.y)).toBeLessThan(3);
  await user.click('Show all');
  await expect(page).not.toHaveURL(/view=/);

  await page.goto(`${site.url}/_${path}/map?view=42.78,10.2,19`);
  await expect(user.button('Zoom in')).toBeDisabled();
  await expect.poll(() => groundAt(page, 0)).toBe('land');
  await page.goto(`${site.url}/_${path}/map?view=north`);
  await expect(marker).toBeInViewport();
  await stop();
});

test('a link centers a unit with its values beside the map, also at the antimeridian', async ({
  user,
  site,
  page,
}) => {
  const { path, write, stop } = await deviceIn(site, await site.organization());
  const hawk = (battery: number) =>
    write('units:hawk', { callsign: 'Hawk', lat: -16.6, lon: 179.4, power: { battery }, note: '<b>low</b>' });
  await user.enter(site, `${path}/map?unit=units:hawk`);
  await user.sees("There is no document 'units:hawk'");
  let deviceLookups = 0;
  page.on('request', (request) => request.url().includes('units=true') && deviceLookups++);
  hawk(80);
  write('units:kite', { callsign: 'Kite', lat: -16.9, lon: -179.2 });
  await user.sees('2 documents on the map');
  const map = page.getByRole('application');
  const markerOf = (name: string) => map.locator('.unit', { hasText: name }).locator('.target');
  const isCentered = async (name: string) => {
    const [box, marker] = [(await map.boundingBox())!, (await markerOf(name).boundingBox())!];
    return Math.abs(marker.x + marker.width / 2 - box.x - box.width / 2) < 3;
  };
  await expect.poll(() => isCentered('Hawk')).toBe(true);
  await expect.poll(() => groundAt(page, 0), 'Vanua Levu is drawn').toBe('land');

  const panel = page.getByRole('region', { name: 'Selected document' });
  const valueOf = (name: string) => panel.locator(`dt:text-is("${name}") + dd`);
  await expect(valueOf('power.battery')).toHaveText('80');
  await expect(valueOf('note')).toHaveText('<b>low</b>');
  const [mapBox, panelBox] = [(await map.boundingBox())!, (await panel.boundingBox())!];
  expect([panelBox.y, panelBox.x > mapBox.x + mapBox.width]).toEqual([mapBox.y, true]);
  hawk(79);
  await expect(valueOf('power.battery')).toHaveText('79');
  await inspect(user, 'map-selection');
  expect(deviceLookups).toBe(1);

  await user.click('Show all');
  await expect.poll(() => isCentered('Hawk')).toBe(false);
  const [west, east] = [(await markerOf('Hawk').boundingBox())!, (await markerOf('Kite').boundingBox())!];
  expect(east.x - west.x).toBeGreaterThan(300);
  await markerOf('Kite').click({ force: true });
  await expect(valueOf('callsign')).toHaveText('Kite');
  expect(await isCentered('Kite'), 'a click on the map leaves it in place').toBe(false);
  await page.reload();
  await expect(markerOf('Hawk')).toBeInViewport();
  expect(await isCentered('Kite'), "a link shows the sender's view").toBe(false);
  await user.click('Zoom out');
  await page.waitForURL(/view=-?\d/);
  await user.click(user.link('units:hawk'));
  await expect.poll(() => isCentered('Hawk')).toBe(true);
  await stop();
});

// Without the `user` fixture, which fails a test when the browser rejects a script.
test('only the map loads its library, and never that of another build', async ({ site, page }) => {
  const { path, write, stop } = await deviceIn(site, await site.organization());
  write('units:hawk', { callsign: 'Hawk', lat: 42.78, lon: 10.2 });
  let requests = 0;
  let otherBuilds = Infinity;
  await page.route('**/map.js', (route) =>
    ++requests <= otherBuilds
      ? route.fulfill({ contentType: 'text/javascript', body: 'document.body.remove()' })
      : route.continue(),
  );
  const user = new User(page);
  await user.enter(site, `${path}/documents`);
  await user.sees('units:hawk');
  expect(requests).toBe(0);

  await user.click(user.link('Map'));
  await user.sees('Failed to load the map');
  await expect(user.row('units:hawk')).toContainText('42.78000');
  otherBuilds = requests + 1;
  await user.click('Reload');
  await expect(page.locator('.unit')).toContainText('Hawk');
  const setsHtml = (html: string) => void Reflect.set(document.createElement('p'), 'innerHTML', html);
  await expect(page.evaluate(setsHtml, '<b>5 km</b>')).rejects.toThrow('TrustedHTML');
  await stop();
});
