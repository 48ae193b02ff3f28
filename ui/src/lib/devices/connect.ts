// Prepares a formation for one new device, and returns what the device needs to connect.

import { readOnce, send } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { flow } from '#lib/api/flow.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import { session } from '#lib/api/session.svelte.ts';
import { addressFault, demoCommand, peatNodeCommand, peersToml } from '#lib/devices/configurations.ts';
import { issueToken } from '#lib/devices/tokens.ts';
import type { Act, Outcome } from '#lib/forms/acts.svelte.ts';
import type { Entered, FieldSpec } from '#lib/forms/fields.ts';
import { DAY_MS } from '#lib/text/units.ts';

export const KINDS = {
  demo: {
    title: 'Demo node',
    text: 'A simulated device that is built into peat-gateway and writes sample documents.',
  },
  'peat-node': { title: 'peat-node', text: 'The sidecar that most Peat deployments run.' },
  'peat-protocol': { title: 'peat-protocol', text: 'An application that embeds the library.' },
};
export type Kind = keyof typeof KINDS;

/** One device's instructions, and what is needed to recognize it when it connects. */
export interface Setup extends InFormation {
  name: string;
  /** The device's key isn't known, so it is recognized as a new connection without a certificate. */
  anonymous: boolean;
  /** The endpoint IDs that the formation had seen before. */
  known: string[];
  /** The journal's head before the device could connect. */
  after?: number;
  instructions: Instructions;
}

interface Instructions {
  label: string;
  text: string;
  /** The content of the QR code, and what it is. */
  code: [content: string, label: string];
  note: string;
  file?: string;
}

type Prepared = Pick<Setup, 'instructions' | 'anonymous'>;

export function connectFields(kind: Kind): FieldSpec[] {
  const name = { name: 'node_id', label: 'Device name', half: true, required: true };
  const address = {
    name: 'addresses',
    label: 'Gateway address',
    hint: 'Where the device reaches the gateway over UDP. Separate several with commas.',
    half: true,
  };
  const key = {
    name: 'public_key',
    label: 'Endpoint ID (optional)',
    hint: "The device's public key. If you enter it, the device gets a certificate now.",
  };
  return { demo: [name], 'peat-node': [name, address], 'peat-protocol': [name, address, key] }[kind];
}

export function certify(formation: InFormation, node_id: string, public_key?: string) {
  // These devices can't renew a certificate, so theirs don't expire.
  const key = public_key ? { public_key, certificate_validity_ms: 0 } : { derive_key: true };
  return send('post', '/orgs/{org_id}/formations/{app_id}/certificates', formation, {
    body: { node_id, tier: 'Endpoint', ...key },
  });
}

async function prepareDemo(formation: Schemas['FormationView'], name: string): Promise<Prepared> {
  if (!formation.enrollment.shares_secret)
    throw new Error(
      "This formation doesn't share its secret with enrolled devices, so the demo node couldn't connect. Change that in the formation's settings.",
    );
  const expires_at = Date.now() + connection.skewMs + DAY_MS;
  const { token } = await issueToken(formation, { label: name, max_uses: 1, expires_at });
  if (!token.join) {
    await send('post', '/orgs/{org_id}/tokens/{token_id}/revoke', token);
    throw new Error(
      'The gateway returned no join string. Check that the formation has an address, that the key provider is available, and that every node is upgraded.',
    );
  }
  const instructions: Instructions = {
    label: 'Run on the device',
    text: demoCommand(name, token.join),
    code: [token.join, 'QR code of the join string'],
    note: 'The join string is a secret and is shown only once. It enrolls one device, within a day.',
  };
  return { instructions, anonymous: false };
}

async function prepareWithSharedKey(formation: InFormation, kind: Kind, form: Entered): Promise<Prepared> {
  const name = form.text('node_id');
  const isNode = kind === 'peat-node';
  const addresses = form
    .text('addresses')
    .split(/[\s,;]+/)
    .filter(Boolean);
  const faults = addresses.map((address) => addressFault(address, !isNode));
  const fault = addresses.length ? faults.find(Boolean) : 'Gateway address is required.';
  if (fault) throw Problem.ofField('addresses', fault);
  const key = isNode ? '' : form.text('public_key').replace(/[\s:]/g, '').toLowerCase();
  if (!/^([\da-f]{64})?$/.test(key))
    throw Problem.ofField('public_key', 'An endpoint ID has 64 hexadecimal digits.');

  const credentials = await readOnce('/orgs/{org_id}/formations/{app_id}/credentials', formation);
  const certifies = !!key || (isNode && session.may('certificate:issue', formation));
  if (certifies) await certify(formation, name, key);
  const text = isNode ? peatNodeCommand(name, credentials, addresses) : peersToml(credentials, addresses);
  const secret = "It contains the formation's shared key, so keep it secret.";
  const instructions: Instructions = isNode
    ? { label: 'Run on the device', text, code: [text, 'QR code of the command'], note: secret }
    : {
        label: 'peers.toml',
        text,
        code: [text, 'QR code of peers.toml'],
        note: `Load this file with PeerConfig::from_file. ${secret}`,
        file: 'peers.toml',
      };
  return { instructions, anonymous: !certifies };
}

/** Passes the new device's setup to `show`, unless a second person must approve first. */
export function connectDevice(
  formation: Schemas['FormationView'],
  kind: Kind,
  show: (setup: Setup) => void,
): Act {
  const { org_id, app_id } = formation;
  const scope = { org_id, app_id };
  async function prepare(form: Entered): Promise<Outcome> {
    const name = form.text('node_id');
    if (!name) throw Problem.ofField('node_id', 'Device name is required.');
    const [peers, similar] = await Promise.all([
      readOnce('/orgs/{org_id}/formations/{app_id}/peers', scope),
      session.may('certificate:read', scope)
        ? readOnce('/certificates', {}, { ...scope, name, limit: 1 })
        : [],
    ]);
    if (similar[0]?.node_id === name)
      throw Problem.ofField('node_id', 'A device with this name already exists. Choose another name.');
    const after = flow.latest[org_id]?.head;
    const prepared =
      kind === 'demo' ? await prepareDemo(formation, name) : await prepareWithSharedKey(scope, kind, form);
    show({ ...scope, ...prepared, name, after, known: peers.map(({ endpoint_id }) => endpoint_id) });
    return {};
  }
  return {
    label: kind === 'peat-protocol' ? 'Get the configuration' : 'Get the command',
    permission: kind === 'demo' ? 'token:create' : 'formation:export-credentials',
    scope,
    run: prepare,
  };
}
