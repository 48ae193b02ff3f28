// Groups devices by the path on which they reach the gateway.

import type { Schemas } from '$lib/api/routes';

type Device = Schemas['DevicePresenceView'];

/** Within a group, the devices that need attention come first. */
const STATE_ORDER = ['silent', 'disconnected', 'connected'];

export interface Paths {
  /** Connected devices that relay for no others. */
  direct: Device[];
  /** Largest first. `relay` is absent if that device is no longer listed. */
  relayed: { via: string; relay?: Device; devices: Device[] }[];
  /** Devices without a connection, for which no relay is known. */
  unreached: Device[];
}

/** Omits the devices that are retired or were never seen, unless they have a relay. */
export function pathsOf(devices: Device[], relays: Schemas['RelayView'][]): Paths {
  const byId = new Map(devices.map((device) => [device.endpoint_id, device]));
  const viaOf = new Map(relays.map(({ endpoint_id, via }) => [endpoint_id, via]));
  const collator = new Intl.Collator('en', { numeric: true });
  const sorted = devices.toSorted(
    (one, other) =>
      STATE_ORDER.indexOf(one.state) - STATE_ORDER.indexOf(other.state) ||
      collator.compare(one.node_id ?? one.endpoint_id, other.node_id ?? other.endpoint_id),
  );
  const isRelayed = ({ state, endpoint_id }: Device) => state !== 'connected' && viaOf.has(endpoint_id);
  const groups = new Map<string, Device[]>();
  for (const device of sorted.filter(isRelayed)) {
    const via = viaOf.get(device.endpoint_id)!;
    groups.set(via, [...(groups.get(via) ?? []), device]);
  }
  const others = sorted.filter((device) => !isRelayed(device) && !groups.has(device.endpoint_id));
  return {
    direct: others.filter(({ state }) => state === 'connected'),
    relayed: [...groups]
      .map(([via, devices]) => ({ via, relay: byId.get(via), devices }))
      .sort(
        (one, other) => other.devices.length - one.devices.length || collator.compare(one.via, other.via),
      ),
    unreached: others.filter(({ state }) => state === 'silent' || state === 'disconnected'),
  };
}
