import type { Schemas } from '$lib/api/routes';
import { valueAt } from '$lib/documents/columns';
import { type Coordinates, type Point, project } from '$lib/map/projection';

/** The fields that name a unit, in order of preference. Without one, its key does. */
export const LABEL_FIELDS = ['callsign', 'name'];

/** A version of a document that has a position, projected onto the map. */
export interface Unit extends Point {
  key: string;
  label: string;
  position: Coordinates;
  observedAt: number;
}

export function unitsOf(versions: Schemas['ObservedVersion'][]): Unit[] {
  return versions.flatMap(({ doc_id, position, last_modified, content }) => {
    if (!position) return [];
    const names = LABEL_FIELDS.map((field) => valueAt(content, field));
    const label = names.find((name): name is string => typeof name === 'string' && !!name.trim()) ?? doc_id;
    return { key: doc_id, label, position, observedAt: last_modified, ...project(position) };
  });
}
