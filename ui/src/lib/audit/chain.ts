// The browser recomputes the audit log's hashes, so that it doesn't have to trust the gateway's.

import type { Schemas } from '#lib/api/routes.ts';

export type AuditEntry = Schemas['AuditEntryView'];
type Item = number | string | Item[];

/** The shortest CBOR head (RFC 8949, section 4.2.1). */
function head(major: number, value: number): number[] {
  if (value < 24) return [(major << 5) | value];
  const width = [1, 2, 4].find((bytes) => value < 2 ** (8 * bytes)) ?? 8;
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(String(value)));
  return [(major << 5) | (24 + Math.log2(width)), ...bytes.slice(-width)];
}

function cbor(item: Item): number[] {
  if (Array.isArray(item)) return [...head(4, item.length), ...item.flatMap(cbor)];
  if (typeof item !== 'string') return head(0, item);
  const bytes = new TextEncoder().encode(item);
  return [...head(3, bytes.length), ...bytes];
}

const present = (...items: (Item | null | undefined)[]) =>
  items.filter((item) => item !== undefined && item !== null);

export async function entryHash(entry: AuditEntry): Promise<string> {
  const { principal, source, request_id, method } = entry.actor;
  const details = entry.details?.map(({ name, value, before }) => present(name, value, before));
  const content = present(
    entry.number,
    entry.timestamp_ms,
    entry.index,
    present(principal, source, request_id, method),
    entry.action_number,
    entry.target,
    entry.result,
    entry.count,
    details,
  );
  const previous = entry.previous.match(/../g)?.map((pair) => parseInt(pair, 16)) ?? [];
  const digest = await crypto.subtle.digest('SHA-256', new Uint8Array([...previous, ...cbor(content)]));
  return [...new Uint8Array(digest)].map((byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Returns the first fault in `entries`, sorted newest first. Gaps are faults only in an unfiltered list. */
export async function chainFault(entries: AuditEntry[], filtered: boolean): Promise<string | undefined> {
  const hashes = await Promise.all(entries.map(entryHash));
  for (const [index, { number, hash, previous }] of entries.entries()) {
    const older = entries.at(index + 1);
    if (hashes[index] !== hash) return `Entry ${number} does not match its hash.`;
    if (older?.number === number - 1 && older.hash !== previous)
      return `Entry ${number} does not link to the previous entry.`;
    if (older && older.number !== number - 1 && !filtered) return `Entry ${number - 1} is missing.`;
  }
}
