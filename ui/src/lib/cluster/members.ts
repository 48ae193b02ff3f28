import { connection } from '#lib/api/connection.svelte.ts';
import type { Schemas } from '#lib/api/routes.ts';
import type { Tone } from '#lib/components/tone.ts';
import { compareNames, inWords } from '#lib/text/names.ts';
import { counted } from '#lib/text/units.ts';

export type ClusterStatus = Schemas['ClusterView'];
export type Member = Schemas['NodeView'];

function votes({ nodes }: ClusterStatus) {
  const voters = nodes.filter(({ voter }) => voter);
  return {
    all: voters.length,
    up: voters.filter(({ reachable }) => reachable).length,
    needed: Math.floor(voters.length / 2) + 1,
  };
}

/** A slow voter may miss a status request, so the quorum counts as lost only if it also misses heartbeats. */
export function hasMajority(cluster: ClusterStatus): boolean {
  const { up, needed } = votes(cluster);
  return (
    up >= needed ||
    cluster.nodes.some(
      ({ role, lag, last_contact_ms }) =>
        role === 'down' && lag !== null && (last_contact_ms ?? Infinity) < 1000,
    )
  );
}

export function majoritySummary(cluster: ClusterStatus): string {
  const { all, up, needed } = votes(cluster);
  return `${up} of ${counted(all, 'voter')} up, ${needed} needed`;
}

export function membersByName({ nodes }: ClusterStatus): Member[] {
  return nodes.toSorted((one, other) => compareNames(one.name, other.name));
}

/** Returns the label of a node's state. A leader keeps its role for a while after it has lost its quorum. */
export function memberState(
  cluster: ClusterStatus,
  { reachable, alarms, role }: Member,
): { tone: Tone; text: string } {
  if (connection.lasts(connection.lostSince)) return { tone: 'off', text: 'unknown' };
  const text = reachable && !hasMajority(cluster) ? 'no quorum' : role;
  if (!reachable || alarms.length) return { tone: 'bad', text };
  return { tone: role === 'candidate' || connection.uncertain ? 'warn' : 'well', text };
}

const VERDICTS: Record<string, string> = {
  may_stop: 'safe to stop',
  hand_on_first: 'transfer leadership first',
  must_stay: 'must keep running',
};

/** Nodes with an older build don't report a verdict. */
export function stopVerdict({ stop }: Member): string {
  return stop ? (VERDICTS[stop.verdict] ?? inWords(stop.verdict)) : 'unknown';
}
