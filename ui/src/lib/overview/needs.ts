// Issues that need attention, collected from everything that the user can read.

import { to } from '$lib/address';
import { read } from '$lib/api/cache';
import { connection } from '$lib/api/connection.svelte';
import { flow } from '$lib/api/flow.svelte';
import { session } from '$lib/api/session.svelte';
import { finishUpgrade, releaseCluster } from '$lib/cluster/acts';
import { membersByName } from '$lib/cluster/members';
import type { Tone } from '$lib/components/tone';
import { renewalIsOverdue } from '$lib/devices/certificates';
import { formationName, formationPage } from '$lib/formations/acts';
import { FORMATIONS_MAX, allCompleteness } from '$lib/formations/completeness';
import type { Act } from '$lib/forms/acts.svelte';
import { isTroubled, sinkName, sinkState } from '$lib/sinks/states';
import { inWords, withMarks } from '$lib/text/names';
import { relativeTime } from '$lib/text/time';
import { DAY_MS, amount, counted, duration } from '$lib/text/units';

export interface Need {
  tone: Tone;
  text: string;
  detail?: string | null;
  since?: number | null;
  href: string;
  act?: Act;
}

/** Maximum number of unhealthy sinks whose cause is fetched. The rest are only listed by name. */
const EXPLAINED_SINKS_MAX = 8;

export function clusterNeeds(): Need[] {
  const cluster = session.may('cluster:read') && read('/cluster', {}).data;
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
  if (cluster.upgrade) {
    const { to: version, held_back_by, automatic_in_ms } = cluster.upgrade;
    const automatic = automatic_in_ms ? `It finishes automatically in ${duration(automatic_in_ms)}.` : '';
    needs.push({
      tone: 'warn',
      text: `The upgrade to version ${version} ${held_back_by.length ? 'is blocked' : 'can be finished'}`,
      detail: held_back_by.join('; ') || automatic,
      href,
      act: finishUpgrade(cluster, version),
    });
  }
  return needs;
}

function sinkNeeds(): Need[] {
  return flow.sinks.filter(isTroubled).map((sink, index) => {
    const status =
      index < EXPLAINED_SINKS_MAX ? read('/orgs/{org_id}/sinks/{sink_id}/status', sink).data : undefined;
    const { tone, phrase } = sinkState(sink.state, sink.warnings);
    return {
      tone,
      text: `Sink ${sinkName(sink)} (${sink.org_id}) ${phrase}`,
      detail: [
        sink.dead_letters && counted(sink.dead_letters, 'dead letter'),
        status?.reason ?? (status?.warnings ?? []).at(0),
      ]
        .filter(Boolean)
        .join(' · '),
      since: status?.since,
      href: to`/orgs/${sink.org_id}/sinks/${sink.sink_id}`,
    };
  });
}

function completenessNeeds(): Need[] {
  const source = allCompleteness();
  const formations = source?.data ?? [];
  const needs = formations
    .filter(({ status }) => status === 'incomplete')
    .map((formation): Need => ({
      tone: 'bad',
      text: `Formation ${formationName(formation)} is incomplete`,
      detail: [counted(formation.gap_count, 'gap'), formation.gaps[0]?.detail].filter(Boolean).join(' · '),
      since: Math.min(...formation.gaps.map(({ since }) => since)),
      href: formationPage(formation),
    }));
  const unknown = formations.filter(({ status }) => status === 'unknown');
  if (unknown.length)
    needs.push({
      tone: 'warn',
      text: `The completeness of ${counted(unknown.length, 'formation')} is unknown`,
      detail: unknown.map(formationName).join(', '),
      href: formationPage(unknown[0]),
    });
  if (source?.problem && !source.problem.needsUpgrade)
    needs.push({ tone: 'warn', text: 'Failed to read the completeness of formations', href: to`/orgs` });
  if (source?.hasMore)
    needs.push({
      tone: 'warn',
      text: `Completeness is shown for the first ${amount(FORMATIONS_MAX)} formations only`,
      href: to`/orgs`,
    });
  return needs;
}

function inboxNeeds(): Need[] {
  const counts = session.maySomewhere('enrollment:read') && read('/enrollments/counts', {}).data;
  if (!counts || !counts.waiting) return [];
  const formations = counts.formations.filter(({ waiting }) => waiting);
  return [
    {
      tone: 'warn',
      text: `${counted(counts.waiting, 'device is', 'devices are')} waiting for approval`,
      detail: formations.map(formationName).join(', '),
      since: Math.min(...formations.map((formation) => formation.oldest_requested_at ?? Infinity)),
      href: to`/inbox`,
    },
  ];
}

function certificateNeeds(): Need[] {
  if (!session.maySomewhere('certificate:read')) return [];
  const overdue =
    read('/certificates', {}, { expiring_within_ms: 7 * DAY_MS }).data?.filter((certificate) =>
      renewalIsOverdue(certificate, connection.now),
    ) ?? [];
  return [...Map.groupBy(overdue, formationName)].map(([detail, [first, ...others]]) => ({
    tone: 'warn',
    detail,
    text: others.length
      ? `${others.length + 1} certificates expire within a week and have not been renewed`
      : `The certificate of ${withMarks(first.node_id)} expires ${relativeTime(first.expires_at, connection.now)} and has not been renewed`,
    href: `${formationPage(first)}/certificates?show=ending`,
  }));
}

function backupNeeds(): Need[] {
  const nodes = session.may('cluster:read') ? read('/cluster/backups', {}).data : undefined;
  return (
    nodes?.flatMap(({ name, backups }): Need[] =>
      backups?.failure
        ? [
            {
              tone: 'warn',
              text: `The last backup of ${name} failed`,
              detail: backups.failure.reason,
              since: backups.failure.at,
              href: to`/cluster/backups`,
            },
          ]
        : [],
    ) ?? []
  );
}

/** Returns all issues, most severe first. */
export function currentNeeds(): Need[] {
  return [clusterNeeds, completenessNeeds, sinkNeeds, inboxNeeds, certificateNeeds, backupNeeds]
    .flatMap((gather) => gather())
    .sort((one, other) => Number(other.tone === 'bad') - Number(one.tone === 'bad'));
}
