import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { type Cluster, end, eventually, freePort } from './support/cluster';
import { inspect } from './support/looks';
import { expect, needs, test } from './support/test';
import type { User } from './support/user';

interface Destination {
  kind: string;
  /** Lines for the server's configuration. */
  settings?: string;
  typed(address: string): Record<string, string>;
  stored: object;
}

const PASSWORD = 'typed into the form';
const DESTINATIONS: Destination[] = [
  {
    kind: 'Kafka',
    typed: (address) => ({ Brokers: address, Topic: 'changes.{app_id}' }),
    stored: { topic: 'changes.{app_id}' },
  },
  {
    kind: 'Nats',
    settings: `authorization { user: peat, password: "${PASSWORD}" }`,
    typed: (address) => ({
      URL: `nats://${address}`,
      'Subject prefix': 'changes',
      User: 'peat',
      Password: PASSWORD,
    }),
    stored: { subject_prefix: 'changes' },
  },
  {
    kind: 'Redis',
    settings: `requirepass "${PASSWORD}"`,
    typed: (address) => ({ URL: `redis://${address}`, Stream: 'changes', Password: PASSWORD }),
    stored: { stream: 'changes' },
  },
  {
    kind: 'Mqtt',
    typed: (address) => ({ URL: `mqtt://${address}`, "Retain each document's current state": 'on' }),
    stored: { topic: 'peat/{org_id}/{app_id}/{collection}/{document_id}', retain: true },
  },
  {
    kind: 'Postgres',
    typed: (address) => ({
      URL: `postgres://${address}/postgres`,
      Schema: 'changes',
      User: 'postgres',
      'Also keep a table of devices': 'on',
    }),
    stored: { schema: 'changes' },
  },
];

/** Starts a real server, and waits until it listens. */
async function startServer(host: Cluster, { kind, settings = '' }: Destination) {
  const [port, secondPort] = [await freePort(), await freePort()];
  const directory = `${host.directory}/server`;
  // Postgres runs as another user.
  chmodSync(host.directory, 0o755);
  mkdirSync(directory);
  writeFileSync(`${directory}/settings`, `${settings}\n`);
  const server = host.run(
    kind,
    ['../.ci/server', kind.toLowerCase(), directory, `${port}`, `${secondPort}`],
    process.env,
  );
  await eventually(async () => {
    if (server.exitCode !== null) return;
    const socket = connect(port, '127.0.0.1');
    await once(socket, 'connect');
    socket.destroy();
  });
  needs(server.exitCode !== 3, `a ${kind} server`);
  expect(server.exitCode).toBeNull();
  return { server, address: `127.0.0.1:${port}` };
}

/** Damages a Postgres destination in two ways, and follows the manual and the automatic repair. */
async function repairPostgres(user: User, address: string) {
  const sql = (statement: string) =>
    execFileSync('psql', [`postgres://postgres@${address}/postgres`, '-Xqc', statement], { stdio: 'pipe' });
  sql("DELETE FROM changes.documents WHERE document_id LIKE 'sensors:%'");
  await user.act('Verify…');
  await user.sees('missing from the destination');
  await user.act('Verify…', { 'Repair differences': 'on' });
  await user.sees(/[1-9]\d* repaired, 0 skipped/);
  sql('DROP SCHEMA changes CASCADE');
  await user.sees('An automatic repair started');
  await inspect(user, 'verification');
}

for (const destination of DESTINATIONS) {
  const { kind, typed, stored } = destination;
  test(`a ${kind} sink is tested and created in the form, delivers events, and is renamed`, async ({
    user,
    site,
    spare,
  }) => {
    const { server, address } = await startServer(spare, destination);
    await user.enter(site, '/orgs/acme/sinks');
    await user.click('New sink');
    await user.fillAll({ Kind: kind, ...typed(address), 'Start from': 'earliest' });
    // Servers accept connections shortly before they are ready to serve requests.
    await eventually(async () => {
      await user.click('Send a test');
      await expect(user.button('Send a test')).toBeEnabled();
      expect(await user.dialog.locator('footer').innerText()).toContain('Test event delivered');
    });
    await inspect(user, `new-sink-${kind}`);
    await user.submit();
    const sink = user.page.url().split('/_')[1];
    await eventually(async () =>
      expect(await site.api('GET', `${sink}/status`)).toMatchObject({
        state: 'running',
        behind_events: 0,
        dead_letters: 0,
      }),
    );
    await user.act('Edit…', { Name: 'renamed' });
    expect(await site.api('GET', sink)).toMatchObject({
      name: 'renamed',
      payload: 'state',
      sink_type: { [kind]: stored },
      ...(kind === 'Postgres' && { options: { devices: true } }),
    });
    await user.click('Send a test');
    await user.sees('Test event delivered');
    if (kind === 'Postgres') await repairPostgres(user, address);
    // With SIGKILL, Postgres would leak its shared memory.
    if (kind === 'Postgres') await end(server, 'SIGQUIT');
  });
}

test('a webhook gets Basic authentication and redacted fields, and shows warnings', async ({
  user,
  site,
}) => {
  const name = site.name('people');
  await user.enter(site, '/orgs/acme/sinks');
  await user.click('New sink');
  await user.click(user.dialog.getByText('More settings'));
  await user.fillAll({
    URL: `${site.webhook}/${name}`,
    User: 'peat',
    Password: PASSWORD,
    'Dropped fields': 'owner.email, notes',
    'Hashed fields': 'owner.passport',
  });
  await user.submit();
  const sink = user.page.url().split('/_')[1];
  expect(await site.api('GET', sink)).toMatchObject({
    payload: 'state',
    redact: { drop: ['owner.email', 'notes'], hash: ['owner.passport'] },
  });
  expect((await site.api('GET', `${sink}/credentials`)).fields).toEqual([
    'hash_key',
    'password',
    'signing_secret',
    'user',
  ]);
  // A webhook never has warnings of its own.
  const status = { ...(await site.api('GET', `${sink}/status`)), warnings: ['the topic is compacted'] };
  await user.page.route(
    ({ pathname }) => pathname === `${sink}/status`,
    (route) => route.fulfill({ json: status }),
  );
  await user.page.reload();
  await user.sees('The topic is compacted');
  await user.click('Edit…');
  await user.click(user.dialog.getByText('More settings'));
  await user.fillAll({ Payload: 'patches', 'Dropped fields': '', 'Hashed fields': '' });
  await user.click('Save');
  await user.sees("This exposes the field 'owner.email', which is currently dropped.");
  expect((await site.api('GET', sink)).payload).toBe('state');
  await inspect(user, 'sink-warnings');
  await user.submit();
  const changed = await site.api('GET', sink);
  expect([changed.payload, changed.redact]).toEqual(['patches', undefined]);
});

test("a sink shows its destination's response, and supports pause, discard, seek and delete", async ({
  user,
  site,
}) => {
  await user.enter(site, await site.refusingSink('brief'));
  await user.click(user.link(/^Dead letters/));
  await user.click(user.row('unknown field').first().getByLabel('Details'));
  await user.sees('x-request-id: r-17');
  await user.sees('set-cookie: (not stored');
  await inspect(user, 'dead-letter');
  await user.fill('Response contains', 'heading');
  await user.sees(/\d+ match/);
  await user.fill('Response contains', '');
  await user.sees('Redrive all');
  await user.click('Pause');
  await expect(user.button('Resume')).toBeEnabled();
  await user.sees('Delivery will resume from event');
  await user.act('Discard…', { Reason: 'test', 'Type brief to confirm': 'brief' });
  await user.sees(/Discarded \d+ dead letter/);
  await user.click(user.link('Settings'));
  await user.click('Seek…');
  await user.click('Seek');
  await user.sees(/Earlier events that are delivered.*: \d/);
  await user.submit();
  await user.sees('Delivery will resume from event 1.');
  await user.act('Delete…', { 'Type brief to confirm': 'brief' });
  await user.sees('Deleted brief');
});

test('a document that a sink never got is shown as missing, and is backfilled', async ({ user, site }) => {
  const name = site.name('late');
  const sink = await site.sink(name, 'now', { payload: 'state', filter: { collections: ['sensors'] } });
  await user.enter(site, `/orgs/acme/formations/field/documents/${site.document}?tab=deliveries`);
  await expect(user.row(name)).toContainText('never delivered, because the sink started after the change');
  await inspect(user, 'deliveries-missing');
  await user.click(user.row(name).getByRole('button', { name: 'Send now' }));
  await expect(user.row(name)).toContainText('up to date');
  expect(site.taken.get(name)).toBe(1);

  await user.jump(`${sink}/skipped`);
  await user.sees('The sink started after the change');
  await inspect(user, 'sink-skipped');
  await user.click('Edit…');
  await user.fill('Collections', '');
  await user.click('Save');
  await user.sees('This widens the filter to all collections.');
  await user.submit();
  await user.sees('The destination lacks the documents that the old filter excluded.');
  await user.submit();
  await user.sees("The sink hasn't skipped anything");
  expect(site.taken.get(name)).toBeGreaterThan(1);
});

test('an S3 sink is created and edited in the form', async ({ user, site }) => {
  const endpoint = `http://127.0.0.1:${await freePort()}`;
  await user.enter(site, '/orgs/acme/sinks');
  await user.click('New sink');
  await user.fillAll({
    Kind: 'S3',
    Bucket: 's3://lake/peat',
    Endpoint: endpoint,
    'Access key ID': 'peat',
    'Secret access key': PASSWORD,
  });
  await inspect(user, 'new-sink-S3');
  await user.submit();
  await user.sees('S3 · s3://lake/peat · events');
  await user.click('Edit…');
  await user.click(user.dialog.getByText('More settings'));
  await user.fill('Kept fields', 'heading, speed');
  await user.submit();
  expect(await site.api('GET', user.page.url().split('/_')[1])).toMatchObject({
    sink_type: { File: { name: 'events' } },
    options: { s3: { url: 's3://lake/peat', endpoint }, keep_fields: ['heading', 'speed'] },
  });
});
