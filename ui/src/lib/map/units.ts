import type { Schemas } from '#lib/api/routes.ts';
import { type Clock, timeOf } from '#lib/documents/clock.ts';
import { valueAt } from '#lib/documents/columns.ts';
import type { Coordinates, Point } from '#lib/map/view.ts';

/** The fields that name a unit, in order of preference. Without one, its key does. */
export const LABEL_FIELDS = ['callsign', 'name'];
/** Up to this many units are drawn in more detail. */
export const FEW_UNITS_MAX = 25;

/** The states of devices that the map shows. */
export const MARKED_STATES = ['silent', 'retired'];

/** A version of a document that has a position. */
export interface Unit {
  key: string;
  label: string;
  position: Coordinates;
  /** By the clock that the map goes by. */
  time: number;
  deviceTime: Schemas['ObservedVersion']['device_time'];
  /** Set if the device that the document describes is in one of `MARKED_STATES`. */
  state?: string;
}

/** A unit that is projected onto the map. */
export type PlacedUnit = Unit & Point;

/** Returns the names that a document gives its unit, in order of preference. */
export function labelsOf(content: unknown): string[] {
  const names = LABEL_FIELDS.map((field) => valueAt(content, field));
  return names.filter((name): name is string => typeof name === 'string' && !!name.trim());
}

/** Skips versions without a position. The gateway says which documents describe each of `devices`. */
export function unitsOf(
  versions: Schemas['ObservedVersion'][],
  clock: Clock,
  devices: Pick<Schemas['DevicePresenceView'], 'state' | 'unit'>[] = [],
): Unit[] {
  const states = new Map(
    devices.flatMap(({ state, unit }) => unit?.documents.map((key) => [key, state] as const) ?? []),
  );
  return versions.flatMap((version) => {
    const { doc_id, position, device_time, content } = version;
    if (!position) return [];
    const label = labelsOf(content)[0] ?? doc_id;
    return {
      key: doc_id,
      label,
      position,
      time: timeOf(version, clock),
      deviceTime: device_time,
      state: states.get(doc_id),
    };
  });
}
