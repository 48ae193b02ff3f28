// The command or configuration with which each kind of device connects to the gateway.

import type { Schemas } from '#lib/api/routes.ts';
import { commandLine, shellWord } from '#lib/text/shell.ts';

type Credentials = Pick<Schemas['CredentialsView'], 'device_app_id' | 'shared_key' | 'gateway_id'>;

/** The port at which the gateway redials a peat-node. */
const UDP_PORT = 51071;

export function demoCommand(name: string, join: string): string {
  return commandLine('mesh-node', [], { name, join });
}

/** The same flags as `formation credentials --peat-node flags`. */
export function peatNodeCommand(name: string, credentials: Credentials, addresses: string[]): string {
  const flags = {
    'node-id': name,
    'app-id': credentials.device_app_id,
    'shared-key': credentials.shared_key,
    peer: addresses.map((address) => `${credentials.gateway_id}@${address}`).join(),
    'iroh-udp-port': String(UDP_PORT),
  };
  const options = Object.entries(flags).map(([flag, text]) => `--${flag}=${shellWord(text)}`);
  return ['peat-node', ...options, '--attachment-queue-when-full'].join(' ');
}

/** The file that peat-protocol's `PeerConfig::from_file` reads. */
export function peersToml(credentials: Credentials, addresses: string[]): string {
  // A JSON string is a TOML string, except that TOML also forbids a literal DEL.
  const quoted = (text: string) => JSON.stringify(text).replaceAll('\x7f', '\\u007f');
  return [
    '[local]',
    'bind_address = "0.0.0.0:0"',
    '',
    '[formation]',
    `id = ${quoted(credentials.device_app_id)}`,
    `shared_key = ${quoted(credentials.shared_key)}`,
    '',
    '[[peers]]',
    'name = "peat-gateway"',
    `node_id = ${quoted(credentials.gateway_id)}`,
    `addresses = [${addresses.map(quoted).join(', ')}]`,
  ].join('\n');
}

/** Returns what is wrong with an address, if anything. peat-protocol doesn't resolve names. */
export function addressFault(address: string, needsIp: boolean): string | undefined {
  const [, host, port] = address.match(/^(\[[\da-f:.]+\]|[\w.-]+):(\d+)$/i) ?? [];
  if (!host || Number(port) < 1 || Number(port) > 65535)
    return `“${address}” is not an address with a port, such as 192.0.2.7:11204.`;
  if (needsIp && !/^(\[.*|\d+(\.\d+){3})$/.test(host))
    return `peat-protocol doesn't resolve names. Enter the IP address of ${host}.`;
}
