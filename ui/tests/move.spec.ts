import { Cluster } from './support/cluster';
import { inspect } from './support/looks';
import { expect, test } from './support/test';

test('an organization moves to a new cluster, after one canceled attempt', async ({ user, spare, page }) => {
  await spare.found(1);
  await spare.api('POST', '/orgs', { org_id: 'acme', display_name: 'Acme' });
  await spare.api('POST', '/orgs/acme/formations', { app_id: 'field' });
  const textOf = (label: string) => page.getByRole('figure', { name: label }).locator('pre').innerText();
  const stop = async () => {
    await user.click('Move…');
    await user.fill(/to confirm/, 'acme');
    await user.submit();
    await expect(user.link('Download the snapshot')).toBeInViewport();
  };
  await user.enter(spare, '/orgs/acme');
  await stop();
  await user.act('Cancel the move…');
  expect(await spare.api('GET', '/orgs/acme/move')).toMatchObject({ state: 'running' });
  await stop();
  await inspect(user, 'move-stopped');

  const target = new Cluster();
  try {
    const download = page.waitForEvent('download');
    await user.click(user.link('Download the snapshot'));
    await (await download).saveAs(`${target.directory}/FILE`);
    await target.plan(1);
    target.secrets.PEAT_KEK = spare.secrets.PEAT_KEK;
    await target.shell(`${await textOf('new cluster, run')}\nmv moved node-1`);
    await target.startMissing();
    await user.enter(target, '/orgs/acme');
    const receipt = await textOf('Receipt');
    await inspect(user, 'move-arrived');

    await user.enter(spare, '/orgs/acme');
    await user.click('Hand over…');
    await user.fill('Receipt', receipt);
    await user.fill(/to confirm/, 'acme');
    await user.submit();
    const code = await textOf('Secret');
    await user.click('I have saved it');
    await user.sees('This copy is outdated.');

    await user.enter(target, '/orgs/acme');
    await user.act('Accept…', { 'Release code': code });
    expect(await target.api('GET', '/orgs/acme/move')).toMatchObject({ state: 'running' });
    await expect(user.link('field')).toBeVisible();
  } finally {
    await target.stop();
  }
});
