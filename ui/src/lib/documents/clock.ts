// A version has two times: when the device wrote it, and when the gateway observed it. The parameter `clock` chooses one.

import { param } from '#lib/address.ts';
import type { Schemas } from '#lib/api/routes.ts';

/** Undefined is the default: the device's time, if the collection has a time field. */
export type Clock = 'gateway' | undefined;
export type Timed = Pick<Schemas['ObservedVersion'], 'last_modified' | 'device_time'>;

export function clockParam(): Clock {
  return param('clock') === 'gateway' ? 'gateway' : undefined;
}

/** Returns the time by which the API has selected and ordered a version. */
export function timeOf({ last_modified, device_time }: Timed, clock?: Clock): number {
  return (clock ? undefined : device_time?.unix_ms) ?? last_modified;
}

/** Whether any of these versions has a value in its time field, even a wrong one. */
export function hasDeviceTime(versions: Timed[] = []): boolean {
  return versions.some(
    ({ device_time }) => device_time && !['missing', 'unrecorded'].includes(device_time.fallback ?? ''),
  );
}
