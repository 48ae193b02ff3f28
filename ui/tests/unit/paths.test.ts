import { expect, test } from 'vitest';
import { pathsOf } from '#lib/devices/paths.ts';

test('each device is drawn on one path, and a connection overrides a relay', () => {
  const states = {
    a: 'connected',
    b: 'connected',
    c: 'disconnected',
    d: 'silent',
    e: 'silent',
    f: 'never_seen',
  };
  const devices = Object.entries(states).map(([endpoint_id, state]) => ({
    endpoint_id,
    state,
    has_own_interval: false,
    retired: false,
  }));
  const relays = ['b', 'c', 'd'].map((endpoint_id) => ({ endpoint_id, via: 'a', observed_at: 1 }));
  const [a, b, c, d, e] = devices;
  expect(pathsOf(devices, relays)).toEqual({
    direct: [b],
    relayed: [{ via: 'a', relay: a, devices: [d, c] }],
    unreached: [e],
  });
});

test('a silent device with a connection is drawn as direct, and a passing client is not missed', () => {
  const common = { has_own_interval: false, retired: false };
  const keys = [{ endpoint_id: 'a', connected: true, undelivered: 0 }];
  const silent = { ...common, endpoint_id: 'a', state: 'silent', reason: 'heartbeat_overdue', keys };
  const passing = { ...common, endpoint_id: 'b', state: 'disconnected', reason: 'passing_client' };
  expect(pathsOf([silent, passing], [])).toEqual({ direct: [silent], relayed: [], unreached: [] });
});
