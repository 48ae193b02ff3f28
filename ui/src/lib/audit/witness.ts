// Each browser stores the latest hash that it saw for a log. A rewritten log has a different hash there.

import { readOnce } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { entryHash } from '#lib/audit/chain.ts';
import { fetchEntry } from '#lib/audit/log.ts';
import { ROOT } from '#lib/root.ts';

interface Memory {
  number: number;
  hash: string;
  at: number;
}

export interface Testimony {
  seenAt: number;
  number: number;
  same: boolean;
}

const keyOf = (org_id?: string) => `peat.witness${ROOT} ${org_id ?? ''}`;

export function forgetChain(org_id?: string) {
  localStorage.removeItem(keyOf(org_id));
}

/** Compares the log with the last visit. On a mismatch, keeps the stored hash until the user clears it. */
export async function witnessChain(org_id?: string): Promise<Testimony | undefined> {
  const memory: Memory | null = JSON.parse(localStorage.getItem(keyOf(org_id)) ?? 'null');
  const { first, last, head } = await (org_id
    ? readOnce('/orgs/{org_id}/audit/status', { org_id })
    : readOnce('/cluster/audit/status', {}));
  // Without a quorum, a node may lack the latest entries even though the log is intact.
  if (connection.staleSince) return undefined;
  const testimony =
    memory && memory.number >= first
      ? {
          seenAt: memory.at,
          number: memory.number,
          same:
            memory.number <= last &&
            (await entryHash(await fetchEntry(org_id, memory.number))) === memory.hash,
        }
      : undefined;
  if (last && testimony?.same !== false)
    localStorage.setItem(keyOf(org_id), JSON.stringify({ number: last, hash: head, at: connection.now }));
  return testimony;
}
