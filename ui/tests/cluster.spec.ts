// Actions that change the cluster itself. Each test has its own nodes.

import { randomBytes } from 'node:crypto';
import { BINARY } from './support/cluster';
import { inspect } from './support/looks';
import { expect, test } from './support/test';

test('waiting nodes form a cluster with init, join, add and promote, and a dead node is removed', async ({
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
  await user.sees('is not part of a cluster');
  await inspect(user, 'no-cluster');
  // There is no quorum to confirm reads yet, which must not disable the actions that create a cluster.
  await user.sees(/^Stale$/);
  await user.act('Create a cluster…');
  await user.sees('1 of 1 voter up');

  await user.click('Add a node…');
  await user.fillAll({ 'Peer address': third.peer, 'Keep as a learner until promoted manually': 'on' });
  await inspect(user, 'add-node');
  await user.submit();
  await page.goto(`http://127.0.0.1:${second.port}/_/cluster`);
  await user.act('Join a cluster…', { 'Peer addresses of existing members': first.peer });

  for (const [index, { name }] of [second, third].entries()) {
    await expect(user.row(name)).toContainText('learner');
    await expect(user.row(name).locator('[data-label=Lag]')).toHaveText('0');
    await user.click(user.link(name));
    await user.act('Promote…');
    await user.click(user.link('Cluster'));
    await user.sees(`${index + 2} of ${index + 2} voters up`);
    await expect(page.getByText('A membership change is in progress')).toBeHidden();
  }

  await spare.kill((node) => node === third);
  await user.click(user.link(/^node-3 is down/));
  await user.act('Remove…', { 'Type node-3 to confirm': 'node-3' });
  await user.sees('2 of 2 voters up');
});

test('a downloaded snapshot is restored and released, and its secrets are rewrapped with a new key', async ({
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
  await user.sees('becomes active after rotation');
  await expect(user.row('node-1')).toContainText(configured);
  await user.click('Rotate…');
  await inspect(user, 'rotate');
  await user.submit();
  await expect(page.getByRole('table', { name: 'Keys in use' }).locator('code')).toHaveText([configured]);
});
