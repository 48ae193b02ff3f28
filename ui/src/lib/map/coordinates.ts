// Finds a position in a document. Devices have no common schema, so this goes by the usual field names.

/** WGS 84, in degrees. */
export interface Coordinates {
  latitude: number;
  longitude: number;
}

/** Maximum depth of the object that holds the coordinates. The root has depth 0. */
const DEPTH_MAX = 3;
/** Matches a snake_case name such as `lat`, `center_longitude` or `lon_deg`. */
const NAME = /^(?<prefix>(?:.+_)?)(?:(?<lat>lat|latitude)|lon|lng|long|longitude)(?:_deg|_degrees)?$/;

type Fields = Record<string, unknown>;

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function degrees(value: unknown, max: number): number | undefined {
  const number = typeof value === 'string' && /^\s*[-+]?\d+(\.\d+)?\s*$/.test(value) ? Number(value) : value;
  return typeof number === 'number' && Math.abs(number) <= max ? number : undefined;
}

function pair(north: unknown, east: unknown): Coordinates | undefined {
  const [latitude, longitude] = [degrees(north, 90), degrees(east, 180)];
  return latitude === undefined || longitude === undefined ? undefined : { latitude, longitude };
}

function within(fields: Fields): Coordinates | undefined {
  if (fields.type === 'Point' && Array.isArray(fields.coordinates))
    return pair(fields.coordinates[1], fields.coordinates[0]);
  const byPrefix = new Map<string, { north?: unknown; east?: unknown }>();
  for (const [key, value] of Object.entries(fields)) {
    const name = NAME.exec(key.replace(/([a-z])([A-Z])/g, '$1_$2').toLowerCase())?.groups;
    if (name)
      byPrefix.set(name.prefix, { ...byPrefix.get(name.prefix), [name.lat ? 'north' : 'east']: value });
  }
  const candidates = [byPrefix.get(''), ...byPrefix.values()];
  return candidates.map((one) => pair(one?.north, one?.east)).find(Boolean);
}

/** Returns the least nested position. A `position` or `location` wins over its siblings, such as `home`. */
export function coordinatesOf(content: unknown): Coordinates | undefined {
  const rank = (key: string) => Number(!/^(position|location)$/i.test(key));
  let level = [content].filter(isFields);
  for (let depth = 0; depth <= DEPTH_MAX; depth++) {
    const found = level.map(within).find(Boolean);
    if (found) return found;
    level = level
      .flatMap(Object.entries)
      .sort(([a], [b]) => rank(a) - rank(b))
      .map(([, value]) => value)
      .filter(isFields);
  }
}
