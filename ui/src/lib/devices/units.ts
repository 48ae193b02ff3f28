// A device's unit is what its heartbeat and its position document report: callsign, position and latest values.

import type { Resource } from '#lib/api/cache.ts';
import { type InFormation, type Schemas, urlOf } from '#lib/api/routes.ts';
import { session } from '#lib/api/session.svelte.ts';
import { cellText } from '#lib/documents/columns.ts';
import { formationPage } from '#lib/formations/acts.ts';

export type DeviceUnit = Schemas['DeviceUnit'];

/** The values that say most about a device's condition. They come first, because a row has room for only a few. */
const CONDITION = /batt|fuel|health|status|state/i;

/**
 * Reads devices with their units if the user may read documents. If that fails, it reads them without, because a busy
 * query thread must not hide the devices. `unitProblem` then has the cause.
 */
export function readWithUnits<T>(formation: InFormation, read: (units?: true) => Resource<T>) {
  if (!session.may('document:read', formation)) return { source: read() };
  const source = read(true);
  return source.problem && !source.data ? { source: read(), unitProblem: source.problem } : { source };
}

export function unitOnMap(formation: InFormation, key: string): string {
  return urlOf(`${formationPage(formation)}/map`, {}, { unit: key });
}

/** Returns a unit's values as text by their paths, except for those that are its callsign and its position. */
export function latestValues({ values, callsign, position }: DeviceUnit): [path: string, text: string][] {
  const isCoordinate = (path: string, value: unknown) =>
    /lat|lon|lng/i.test(path) && [position?.latitude, position?.longitude].includes(Number(value));
  const isCallsign = (path: string, value: unknown) => /^(callsign|name)$/.test(path) && value === callsign;
  return Object.entries(values)
    .filter(([path, value]) => !isCoordinate(path, value) && !isCallsign(path, value))
    .sort(([one], [other]) => Number(CONDITION.test(other)) - Number(CONDITION.test(one)))
    .map(([path, value]) => [path, cellText(value)]);
}

export function coordinates({ latitude, longitude }: Schemas['GeoPosition'], digits: number): string {
  return `${latitude.toFixed(digits)}, ${longitude.toFixed(digits)}`;
}
