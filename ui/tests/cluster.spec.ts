// Acts that change a cluster itself. Each test has nodes of its own.

import { randomBytes } from 'node:crypto';
import { BINARY } from './support/cluster';
import { inspect } from './support/looks';
import { expect, test } from './support/test';

test('waiting nodes become a cluster by init, join, add and promote, and a dead one is removed', async ({
  user,
  spare,
  page,
}) => {
  spare.settings = {
    PEAT_BOOTSTRAP: 'wait',
    PEAT_INITIAL_PEERS: undefined,
    PEAT_MANUAL_PROMOTION: 'true',
    PEAT_ADMIN_TOKEN: undefined,
  };
  await spare.plan(3);
  await spare.startMissing(BINARY, 'livez');
  const [first, second, third] = spare.nodes;
  await page.goto(`http://127.0.0.1:${first.port}/_/cluster`);
  await user.sees('belongs to no cluster');
  await inspect(user, 'no-cluster');
  // No majority confirms reads here, which must not disable the acts that make one.
  await user.sees(/^Stale$/);
  await user.act('Make a new cluster…');
  await user.sees('1 of 1 voter up');

  await user.click('Add a node…');
  await user.fillAll({ 'Peer address': third.peer, 'No vote until it is promoted by hand': 'on' });
  await inspect(user, 'add-node');
  await user.submit();
  await page.goto(`http://127.0.0.1:${second.port}/_/cluster`);
  await user.act('Join a cluster…', { 'Peer addresses of members': first.peer });

  for (const [index, { name }] of [second, third].entries()) {
    await expect(user.row(name)).toContainText('learner');
    await expect(user.row(name).locator('[data-label=Behind]')).toHaveText('0');
    await user.click(user.link(name));
    await user.act('Promote…');
    await user.click(user.link('Cluster'));
    await user.sees(`${index + 2} of ${index + 2} voters up`);
    await expect(page.getByText('A change of members is under way')).toBeHidden();
  }

  await spare.kill((node) => node === third);
  await user.click(user.link(/^node-3 is down/));
  await user.act('Remove…', { 'Type node-3 to confirm': 'node-3' });
  await user.sees('2 of 2 voters up');
});

test('a downloaded snapshot is restored and released, and its secrets move to a new key', async ({
  user,
  spare,
  page,
}) => {
  spare.settings = { PEAT_INITIAL_PEERS: undefined };
  await spare.found(1);
  await spare.shell('peat-gateway org create acme; peat-gateway formation create field --org acme');
  await user.enter(spare, '/cluster/backups');
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    user.click(user.link('Download a snapshot')),
  ]);
  await download.saveAs(`${spare.directory}/saved.snapshot`);
  await page.goto('about:blank');
  await spare.kill(() => true);
  await spare.shell('rm -r node-1; peat-gateway snapshot restore saved.snapshot --data-dir node-1');
  spare.settings.PEAT_KEK = randomBytes(32).toString('hex');
  spare.settings.PEAT_KEK_PREVIOUS = spare.secrets.PEAT_KEK;
  await spare.startMissing();

  await user.enter(spare);
  await user.click('Release…');
  await user.fill(/to confirm/, 'release');
  await inspect(user, 'release');
  await user.submit();
  await expect(page.getByText('until it is released')).toBeHidden();
  expect((await spare.api('GET', '/cluster')).restored.held).toBe(false);

  const { configured } = await spare.api('GET', '/cluster/keys');
  await user.jump('/cluster/keys');
  await user.sees('seals once you rotate');
  await expect(user.row('node-1')).toContainText(configured);
  await user.click('Rotate…');
  await inspect(user, 'rotate');
  await user.submit();
  await expect(page.getByRole('table', { name: 'Keys in use' }).locator('code')).toHaveText([configured]);
});
