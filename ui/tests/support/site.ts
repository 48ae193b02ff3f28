import { generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { expect } from '@playwright/test';
import { BINARY, Cluster, end, eventually, freePort } from './cluster';

export const PROVIDER = process.env.UI_TEST_PROVIDER;
export const FIELD = '/orgs/acme/formations/field';
export const COAST = '/orgs/acme/formations/coast';

/** Three nodes with an organization, a device's documents, a webhook that can fail, and an OIDC provider. */
export class Site extends Cluster {
  /** The webhook rejects events at these paths. */
  refusing = new Set<string>();
  /** Number of requests that the webhook accepted, by path. */
  taken = new Map<string, number>();
  webhook = '';
  issuer = '';
  document = '';
  /** The endpoint ID of the device that wrote the document. */
  author = '';
  #names = 0;

  async open() {
    this.issuer = await this.#startProvider();
    this.settings = {
      PEAT_WEBHOOK_ALLOW_PRIVATE: 'true',
      PEAT_IDP_ALLOW_PRIVATE: 'true',
      PEAT_OIDC_ISSUER_URL: this.issuer,
      PEAT_OIDC_CLIENT_ID: 'gateway',
      PEAT_OIDC_CLIENT_SECRET: 'provider-client-secret',
      PEAT_OIDC_ADMIN_GROUP: 'admins',
    };
    this.webhook = await this.serve((request, response) => {
      const name = request.resume().url!.slice(1);
      if (this.refusing.has(name))
        return response
          .writeHead(422, { 'x-request-id': 'r-17', 'set-cookie': 'visit=1' })
          .end('unknown field: heading');
      this.taken.set(name, (this.taken.get(name) ?? 0) + 1);
      response.end();
    });
    await this.found(3);
    await this.api('POST', '/orgs', {
      org_id: 'acme',
      display_name: 'Acme Rescue',
      quotas: { max_cdc_sinks: 50, max_formations: 50, max_peers_per_formation: 500 },
    });
    await this.api('POST', '/orgs/acme/formations', { app_id: 'coast', enrollment_policy: 'Strict' });
    await this.api('POST', '/orgs/acme/sinks', { name: 'archive', sink_type: { File: { name: 'archive' } } });
    const rover = await this.mesh('acme', 'field', 'rover', ['--rate', '20', '--documents', '1']);
    await eventually(async () => {
      const documents: { doc_id: string }[] = await this.api('GET', `${FIELD}/documents?collection=sensors`);
      this.document = documents[0].doc_id;
      expect((await this.api('GET', `${FIELD}/documents/${this.document}`)).changes).toBeGreaterThan(3);
      this.author = (await this.api('GET', `${FIELD}/peers`))[0].endpoint_id;
    });
    // Tests count events and compare contents, so the documents must stop changing.
    await end(rover);
  }

  async #startProvider(): Promise<string> {
    // Most tests only need a configured provider. Those that sign in report NOT RUN without a real one.
    if (!PROVIDER) return this.serve((_, response) => response.writeHead(503).end());
    const provider = this.run('provider', [process.execPath, PROVIDER]);
    return String(await once(provider.stdout!, 'data')).trim();
  }

  /** Cleans up state from earlier tests that could affect later ones: faults, waiting devices and sinks. */
  async tidy() {
    Object.assign(this.balancer, { swallowsStreams: false, losesNextAnswer: false });
    this.balancer.cutStreams();
    await this.startMissing();
    for (const { public_key } of await this.api('GET', '/enrollments?state=waiting'))
      await this.api('POST', `${COAST}/enrollments/${public_key}/deny`, {});
    for (const { sink_id, name } of await this.api('GET', '/orgs/acme/sinks'))
      if (name !== 'archive') await this.api('DELETE', `/orgs/acme/sinks/${sink_id}`);
  }

  /** Creates an organization for one test. Its ID sorts after acme, which the overview selects. */
  async organization(): Promise<string> {
    const org_id = this.name('team');
    await this.api('POST', '/orgs', { org_id, display_name: org_id });
    return org_id;
  }

  /** Creates a formation with a device that writes documents. */
  async mesh(org_id: string, app_id: string, name: string, options: string[]) {
    const address = `127.0.0.1:${await freePort()}`;
    await this.api('POST', `/orgs/${org_id}/formations`, { app_id, static_peers: [`${name}@${address}`] });
    const { credentials } = await this.api('GET', `/orgs/${org_id}/formations/${app_id}/credentials`);
    const node = this.run(name, [
      BINARY,
      'mesh-node',
      '--name',
      name,
      '--bind',
      address,
      '--credentials',
      '-',
      '--seed',
      '7',
      ...options,
    ]);
    node.stdin?.end(credentials);
    return node;
  }

  /** Returns a name that no other test uses. */
  name(stem: string) {
    return `${stem}-${100 + this.#names++}`;
  }

  /** Creates a webhook sink, and returns its path. */
  async sink(name: string, start = 'now', settings: object = {}) {
    const { sink_id } = await this.api('POST', '/orgs/acme/sinks', {
      name,
      start,
      ...settings,
      sink_type: { Webhook: { url: `${this.webhook}/${name}` } },
    });
    return `/orgs/acme/sinks/${sink_id}`;
  }

  async refusingSink(name: string) {
    this.refusing.add(name);
    // Without a limit on attempts, a destination that rejects everything counts as down.
    const path = await this.sink(name, 'earliest', { attempts_max: 1 });
    await eventually(async () =>
      expect(await this.api('GET', `${path}/status`)).toMatchObject({ state: 'refusing', behind_events: 0 }),
    );
    return path;
  }

  /** Submits a device's enrollment request to the strict formation, and returns its public key. */
  async apply(node_id: string) {
    const { privateKey, public_key } = newKey();
    const timestamp_ms = Date.now();
    const signature = sign(
      null,
      Buffer.from(`peat-gateway enroll acme/coast ${timestamp_ms} ${node_id}`),
      privateKey,
    ).toString('hex');
    await this.api('POST', `${COAST}/enroll`, { node_id, public_key, signature, timestamp_ms }, '');
    return public_key;
  }

  certify(node_id: string) {
    return this.api('POST', `${COAST}/certificates`, {
      node_id,
      public_key: newKey().public_key,
      tier: 'Endpoint',
    });
  }
}

export function newKey() {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  return {
    privateKey,
    public_key: publicKey.export({ type: 'spki', format: 'der' }).subarray(-32).toString('hex'),
  };
}
