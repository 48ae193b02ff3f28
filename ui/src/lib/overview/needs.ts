// Issues that need attention. The gateway computes them, except for those that keep it from doing so.

import { to } from '#lib/address.ts';
import { read } from '#lib/api/cache.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { session } from '#lib/api/session.svelte.ts';
import { releaseCluster } from '#lib/cluster/acts.ts';
import { membersByName } from '#lib/cluster/members.ts';
import type { Tone } from '#lib/components/tone.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import {
  awaitsMyApproval,
  grantApproval,
  guardedActName,
  readOwnApprovals,
} from '#lib/organizations/approvals.ts';
import { problemNeeds } from '#lib/overview/problems.ts';
import { inWords } from '#lib/text/names.ts';

export interface Need {
  tone: Tone;
  text: string;
  detail?: string | null;
  since?: number | null;
  href: string;
  act?: Act;
}

/** The kinds of problems that `/cluster` also shows. Unlike `/problems`, it responds without a quorum. */
const OF_CLUSTER = ['node_down', 'alarm', 'restored'];

function sources() {
  return {
    cluster: session.may('cluster:read') ? read('/cluster', {}) : undefined,
    problems: session.current?.grants.length ? read('/problems', {}) : undefined,
  };
}

/** Returns whether every source has responded, so that an empty list of issues means that there are none. */
export function needsAreKnown(): boolean {
  return Object.values(sources()).every((source) => !source || source.data || source.problem);
}

function unknownNeeds(): Need[] {
  const href = session.may('cluster:read') ? to`/cluster` : to`/help`;
  if (connection.uncertain && sources().cluster?.data?.cluster_id !== null)
    return [
      {
        tone: 'bad',
        text: 'The current state of formations, devices and sinks is unknown',
        detail: connection.lostSince
          ? 'No node responds.'
          : 'Without a quorum, nothing is observed or delivered.',
        href,
      },
    ];
  const failed = Object.entries(sources()).filter(
    ([, source]) => source?.problem && !source.problem.needsUpgrade,
  );
  const names = failed.map(([name]) => name);
  const detail = failed.at(0)?.[1]?.problem?.message;
  return names.length ? [{ tone: 'warn', text: `Failed to check: ${names.join(', ')}`, detail, href }] : [];
}

/** Returns the issues that `/cluster` shows. */
function statusNeeds(): Need[] {
  const cluster = sources().cluster?.data;
  if (!cluster) return [];
  const href = to`/cluster`;
  if (!cluster.cluster_id) return [{ tone: 'bad', text: 'This node is not part of a cluster yet', href }];
  const needs = membersByName(cluster).flatMap(({ node_id, name, reachable, problem, alarms }) =>
    (reachable
      ? alarms.map(({ code, detail }) => ({ text: `${name}: ${inWords(code)}`, detail }))
      : [{ text: `${name} is down`, detail: problem }]
    ).map((need): Need => ({ ...need, tone: 'bad', href: to`/cluster/members/${node_id}` })),
  );
  if (cluster.restored?.held)
    needs.push({
      tone: 'bad',
      text: 'The restored cluster delivers nothing until it is released',
      since: cluster.restored.restored_at,
      href,
      act: releaseCluster(cluster.restored),
    });
  return needs;
}

function approvalNeeds(): Need[] {
  return readOwnApprovals()
    .filter(awaitsMyApproval)
    .map((approval) => ({
      tone: 'warn',
      text: `${approval.requested_by} needs an approval in ${approval.org_id}`,
      detail: `${guardedActName(approval.act)}: ${approval.reason}`,
      since: approval.requested_at,
      href: to`/orgs/${approval.org_id}/approvals`,
      act: grantApproval(approval),
    }));
}

/** Returns the issues for the cluster's page. */
export function clusterNeeds(): Need[] {
  const { cluster, problems } = sources();
  const upgrades = (problems?.data ?? []).filter(({ kind }) => kind === 'upgrade');
  return [...statusNeeds(), ...problemNeeds(upgrades, cluster?.data)];
}

/** Returns all issues, most severe first. */
export function currentNeeds(): Need[] {
  const { cluster, problems } = sources();
  const listed = (problems?.data ?? []).filter(({ kind }) => !cluster?.data || !OF_CLUSTER.includes(kind));
  return [
    ...unknownNeeds(),
    ...statusNeeds(),
    ...problemNeeds(listed, cluster?.data),
    ...approvalNeeds(),
  ].sort((one, other) => Number(other.tone === 'bad') - Number(one.tone === 'bad'));
}
