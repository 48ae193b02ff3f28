// Devices are listed before they enroll, have labels, and are chosen by a selector.

import { eventually } from './support/cluster';
import { enrollDevice, foundFleet } from './support/fleet';
import { inspect } from './support/looks';
import { FIELD } from './support/site';
import { expect, test } from './support/test';

test('labels are edited, and select devices in the list, on the map and for muting', async ({
  user,
  spare,
  page,
}) => {
  await foundFleet(spare);
  for (const [name, lat] of [
    ['truck-1', 48.1],
    ['boat-1', 48.2],
  ] as const)
    (await enrollDevice(spare, name)).write(`units:${name}`, { lat, lon: 11.6 });
  await eventually(async () =>
    expect((await spare.api('GET', `${FIELD}/query?collection=units`)).documents).toHaveLength(2),
  );
  await user.enter(spare, `${FIELD}/devices`);
  await user.act('Add device…', { 'Node ID': 'boat-2', Labels: 'Team=harbor\nnote=<b>spare</b>' });
  await user.sees('none until it enrolls');
  await user.sees('<b>spare</b>');
  await inspect(user, 'device-not-enrolled');

  await user.enter(spare, `${FIELD}/devices/boat-1`);
  await user.act('Edit labels…', { Labels: 'team=harbor' });
  await user.click(user.link('harbor'));
  await expect(user.row('boat-2')).toContainText('not enrolled');
  await expect(user.row('boat-1')).toContainText(/team\s*harbor/);
  await expect(user.row('truck-1')).toBeHidden();

  await user.act('By label…', { Selector: 'team = "harbor"', 'Mute for': '2 h' });
  await expect(user.row('boat-1')).toContainText('muted');
  await expect(page.getByRole('table', { name: 'Selectors' })).toContainText(/team = "harbor"\s*2/);
  await inspect(user, 'devices-with-labels');

  await user.enter(spare, `${FIELD}/map?selector=${encodeURIComponent('team = "harbor"')}`);
  await expect(user.row('units:boat-1')).toBeVisible();
  await expect(user.row('units:truck-1')).toBeHidden();

  await user.enter(spare, `${FIELD}/devices/boat-2`);
  await user.click('Remove…');
  await user.click(user.dialog.getByRole('button', { name: 'Remove' }));
  await expect(user.row('boat-1')).toBeVisible();
  await expect(user.row('boat-2')).toBeHidden();
});
