import { expect, test } from 'vitest';
import { addressFault, demoCommand, peatNodeCommand, peersToml } from '#lib/devices/configurations.ts';

const credentials = { device_app_id: 'a "b"\\', shared_key: 'A+/=', gateway_id: 'ab' };

test('names stay text in commands and configuration files', () => {
  expect(demoCommand('-$(id)', 'peat_join1_x')).toBe(
    "peat-gateway mesh-node --name='-$(id)' --join peat_join1_x",
  );
  expect(peatNodeCommand("it's", credentials, ['gw:1', '[::1]:2'])).toBe(
    `peat-node --node-id='it'\\''s' --app-id='a "b"\\' --shared-key=A+/= --peer='ab@gw:1,ab@[::1]:2' --iroh-udp-port=51071 --attachment-queue-when-full`,
  );
  expect(peersToml(credentials, ['192.0.2.7:1'])).toContain('id = "a \\"b\\"\\\\"\n');
});

test('an address needs a port, and for peat-protocol an IP address', () => {
  for (const address of ['192.0.2.7:11204', '[2001:db8::1]:1'])
    expect(addressFault(address, true)).toBe(undefined);
  expect(addressFault('gw.example:11204', false)).toBe(undefined);
  expect(addressFault('gw.example:11204', true)).toContain("doesn't resolve names");
  for (const address of ['HOST:PORT', 'gw', 'gw:0', 'gw:65536', 'https://gw:1'])
    expect(addressFault(address, false)).toContain('not an address with a port');
});
