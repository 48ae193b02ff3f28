import type { Schemas } from '#lib/api/routes.ts';
import { type Clock, timeOf } from '#lib/documents/clock.ts';
import { valueAt } from '#lib/documents/columns.ts';
import type { Coordinates, Point } from '#lib/map/view.ts';

/** The fields that name a unit, in order of preference. Without one, its key does. */
export const LABEL_FIELDS = ['callsign', 'name'];
/** Up to this many units are drawn in more detail. */
export const FEW_UNITS_MAX = 25;

/** A version of a document that has a position. */
export interface Unit {
  key: string;
  label: string;
  position: Coordinates;
  /** By the clock that the map goes by. */
  time: number;
  deviceTime: Schemas['ObservedVersion']['device_time'];
  /** Whether the device that the document describes is silent. */
  isSilent: boolean;
}

/** A unit that is projected onto the map. */
export type PlacedUnit = Unit & Point;

/** Returns the names that a document gives its unit, in order of preference. */
export function labelsOf(content: unknown): string[] {
  const names = LABEL_FIELDS.map((field) => valueAt(content, field));
  return names.filter((name): name is string => typeof name === 'string' && !!name.trim());
}

/**
 * Skips versions without a position. `silent` has the IDs of the silent devices. A document describes the device that
 * its key or label names. Its sender proves nothing, because that may be a relay.
 */
export function unitsOf(
  versions: Schemas['ObservedVersion'][],
  clock: Clock,
  silent = new Set<string>(),
): Unit[] {
  return versions.flatMap((version) => {
    const { doc_id, position, device_time, content } = version;
    if (!position) return [];
    const label = labelsOf(content)[0] ?? doc_id;
    const isSilent = silent.size > 0 && [label, ...doc_id.split(/[:/]/)].some((name) => silent.has(name));
    return { key: doc_id, label, position, time: timeOf(version, clock), deviceTime: device_time, isSilent };
  });
}
