// The gateway searches, filters, sorts and counts lists. A page keeps these choices in its query string.

import { pickParams } from '#lib/address.ts';
import type { Choice } from '#lib/forms/fields.ts';

/** The controls of a table whose source is read with `listQuery()`. */
export interface Listing {
  /** What one row is, for the total. */
  noun: string;
  /** The API field of each sortable column, by column title. */
  sorts: Record<string, string>;
  /** The choices of the `filter` parameter, with their labels. */
  shows?: Choice[];
}

export function listQuery() {
  return { ...pickParams('q', 'filter', 'sort'), total: true };
}
