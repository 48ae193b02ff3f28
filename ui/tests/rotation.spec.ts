import { expect, test } from './support/test';

test('a rotation shows who has moved, and asks before it locks a device out', async ({
  user,
  site,
  page,
}) => {
  const app_id = site.name('convoy');
  const formation = `/orgs/acme/formations/${app_id}`;
  await site.api('POST', '/orgs/acme/formations', { app_id });
  await site.api('POST', `${formation}/certificates`, { node_id: 'truck', derive_key: true, tier: 'Edge' });
  await user.enter(site);
  await user.jump(app_id);
  await user.click(user.link('Devices'));
  await user.click(user.link('Rotation'));
  await user.click('Rotate…');
  await user.click('Rotate');
  await user.sees('The old credentials still work.');
  await expect(page.getByRole('row', { name: /truck/ })).toContainText('needs new settings');
  await user.click('Finish…');
  await user.sees('This locks out 1 device');
  await user.fill(/to confirm/, app_id);
  await user.click('Finish');
  await expect
    .poll(() => site.api('GET', `${formation}/rotation`))
    .toMatchObject({ generation: 2, in_progress: false });

  await user.click('Set grace period…');
  await user.fill('Grace period', '14 d');
  await user.click('Save');
  await user.sees('A device can renew for 14');
  await user.enter(site, formation);
  await user.act('Edit further settings…', { 'Certificate warning': '30 d' });
  await expect
    .poll(() => site.api('GET', `${formation}/settings`))
    .toEqual({ certificate_warning_ms: 30 * 86_400_000 });
  await site.api('DELETE', formation);
});
