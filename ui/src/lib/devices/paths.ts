// Groups devices by the path on which they reach the gateway.

import type { Schemas } from '#lib/api/routes.ts';
import { compareNames } from '#lib/text/names.ts';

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

/** A silent device has a connection if only its heartbeat is overdue. */
export function hasConnection({ state, reason, keys }: Device): boolean {
  if (state === 'connected') return reason !== 'awaiting_reconnect';
  return state === 'silent' && !!keys?.some((key) => key.connected);
}

function isMissed(device: Device): boolean {
  if (device.reason === 'passing_client' || device.reason === 'former_key') return false;
  return !hasConnection(device) && (device.state === 'silent' || device.state === 'disconnected');
}

/** Omits the devices of which no contact is expected, unless they have a relay. */
export function pathsOf(devices: Device[], relays: Schemas['RelayView'][]): Paths {
  const byId = new Map(devices.map((device) => [device.endpoint_id, device]));
  const viaOf = new Map(relays.map(({ endpoint_id, via }) => [endpoint_id, via]));
  const sorted = devices.toSorted(
    (one, other) =>
      STATE_ORDER.indexOf(one.state) - STATE_ORDER.indexOf(other.state) ||
      compareNames(one.node_id ?? one.endpoint_id, other.node_id ?? other.endpoint_id),
  );
  const isRelayed = (device: Device) => !hasConnection(device) && viaOf.has(device.endpoint_id);
  const groups = new Map<string, Device[]>();
  for (const device of sorted.filter(isRelayed)) {
    const via = viaOf.get(device.endpoint_id)!;
    groups.set(via, [...(groups.get(via) ?? []), device]);
  }
  const others = sorted.filter((device) => !isRelayed(device) && !groups.has(device.endpoint_id));
  return {
    direct: others.filter(hasConnection),
    relayed: [...groups]
      .map(([via, devices]) => ({ via, relay: byId.get(via), devices }))
      .sort((one, other) => other.devices.length - one.devices.length || compareNames(one.via, other.via)),
    unreached: others.filter(isMissed),
  };
}
