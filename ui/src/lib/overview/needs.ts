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
import { readNotifiers } from '$lib/notifiers/acts';
import { backupProblems } from '$lib/overview/backups';
import { problemNeeds } from '$lib/overview/problems';
import { readableResponse } from '$lib/sinks/letters';
import { isTroubled, sinkName, sinkState } from '$lib/sinks/states';
import { asSentence, inWords, withMarks } from '$lib/text/names';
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

/** The resources that issues are derived from. Each is absent if the user may not read it. */
function sources() {
  const seesCluster = session.may('cluster:read');
  return {
    cluster: seesCluster ? read('/cluster', {}) : undefined,
    health: seesCluster ? read('/health', {}) : undefined,
    members: seesCluster ? read('/cluster/health', {}) : undefined,
    backups: seesCluster ? read('/cluster/backups', {}) : undefined,
    completeness: allCompleteness(),
    documents: session.maySomewhere('formation:read')
      ? read('/document-totals', {}, { limit: FORMATIONS_MAX })
      : undefined,
    problems: session.maySomewhere('formation:read') ? read('/problems', {}) : undefined,
    notifiers: session.may('settings:read') ? readNotifiers() : undefined,
    enrollments: session.maySomewhere('enrollment:read') ? read('/enrollments/counts', {}) : undefined,
    certificates: session.maySomewhere('certificate:read')
      ? read('/certificates', {}, { expiring_within_ms: 7 * DAY_MS, sort: 'valid_until' })
      : undefined,
  };
}

/** Returns whether every source has responded, so that an empty list of issues means that there are none. */
export function needsAreKnown(): boolean {
  return flow.loaded && Object.values(sources()).every((source) => !source || source.data || source.problem);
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
  const names = [...failed.map(([name]) => name), ...(flow.failed ? ['sinks'] : [])];
  const detail = failed.at(0)?.[1]?.problem?.message;
  return names.length ? [{ tone: 'warn', text: `Failed to check: ${names.join(', ')}`, detail, href }] : [];
}

/** Returns the problems in any node's `/health`, except for the subjects that are already listed in detail. */
function healthNeeds(listed: string[]): Need[] {
  const { cluster, health, members } = sources();
  const nodes = members?.data ?? [];
  const reports = nodes.flatMap(({ name, health }) =>
    (health?.problems ?? []).map((text) => ({ name, text })),
  );
  // An older node reports the use of the admin token only in its own `/health`.
  const texts = new Set([...reports.map(({ text }) => text), ...(health?.data?.problems ?? [])]);
  const problems = [...texts].flatMap((text): Need[] => {
    const [subject, ...rest] = text.split(': ');
    const names = reports.filter((report) => report.text === text).map(({ name }) => name);
    const where = names.length && names.length < nodes.length ? ` on ${names.join(', ')}` : '';
    const need: Need = {
      tone: 'warn',
      text: `Health check${where}: ${inWords(subject)}`,
      detail: asSentence(rest.join(': ')),
      href: to`/cluster`,
    };
    if (subject !== 'disk_forecast') return listed.includes(subject) ? [] : [need];
    const member = nodes.find(({ name }) => name === names[0]);
    return [
      {
        ...need,
        text:
          names.length > 1
            ? `The disks of ${names.join(', ')} are filling up`
            : `The disk of ${names[0] ?? 'a node'} is filling up`,
        detail: need.detail?.replaceAll('`', ''),
        href: member ? to`/cluster/members/${member.node_id}` : need.href,
      },
    ];
  });
  const unready = nodes.flatMap(({ node_id, name, health, problem }): Need[] => {
    const member = cluster?.data?.nodes.find((node) => node.node_id === node_id);
    const href = to`/cluster/members/${node_id}`;
    // A node that is down or has an alarm is already listed, and an older one can't report its health.
    if (!member?.reachable || member.alarms.length || connection.uncertain) return [];
    if (health?.reason) return [{ tone: 'warn', text: `${name} is not ready`, detail: health.reason, href }];
    if (health || cluster?.data?.upgrade) return [];
    return [{ tone: 'warn', text: `The health of ${name} is unknown`, detail: problem, href }];
  });
  return [...unready, ...problems];
}

export function clusterNeeds(): Need[] {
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
        readableResponse(status?.reason ?? status?.warnings?.at(0) ?? ''),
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
  if (unknown.length && !connection.uncertain)
    needs.push({
      tone: 'warn',
      text: `The completeness of ${counted(unknown.length, 'formation')} is unknown`,
      detail: unknown.map(formationName).join(', '),
      href: formationPage(unknown[0]),
    });
  if (source?.hasMore)
    needs.push({
      tone: 'warn',
      text: `Completeness is shown for the first ${amount(FORMATIONS_MAX)} formations only`,
      href: to`/orgs`,
    });
  return needs;
}

function quotaNeeds(): Need[] {
  return (sources().documents?.data ?? [])
    .filter(({ near_quota }) => near_quota)
    .map((totals) => ({
      tone: 'warn',
      text: `Formation ${formationName(totals)} uses ${amount(totals.live)} of its ${counted(totals.quota, 'document')}`,
      detail: 'At the quota, new documents are rejected. Let documents expire, or raise the quota.',
      href: `${formationPage(totals)}/policies`,
    }));
}

function openProblemNeeds(): Need[] {
  const { problems, documents, notifiers } = sources();
  const nearQuota = documents?.data?.filter(({ near_quota }) => near_quota).map(formationName);
  const failing = (notifiers?.data ?? []).flatMap(({ name, failure }): Need[] => {
    const text = `Notifier ${name} (platform) is failing`;
    return failure
      ? [{ tone: 'warn', text, detail: readableResponse(failure), href: to`/cluster/notifiers` }]
      : [];
  });
  return [...problemNeeds(problems?.data ?? [], nearQuota ?? []), ...failing];
}

/** Returns the subjects of `/health` that only count problems, if the user sees each of those problems. */
function itemizedSubjects(): string[] {
  const { problems, notifiers } = sources();
  if (!problems || problems.problem) return [];
  return [
    ...(session.may('certificate:read') ? ['silent_devices'] : []),
    ...(session.may('organization:read') && notifiers ? ['notifiers'] : []),
  ];
}

function divergenceNeeds(): Need[] {
  return (sources().documents?.data ?? [])
    .filter(({ diverged }) => diverged)
    .map((totals) => ({
      tone: 'warn',
      text: `${counted(totals.diverged, 'document is', 'documents are')} diverged in ${formationName(totals)}`,
      detail: 'Devices hold conflicting versions.',
      href: `${formationPage(totals)}/documents?diverged=true`,
    }));
}

function inboxNeeds(): Need[] {
  const counts = sources().enrollments?.data;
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
  const overdue =
    sources().certificates?.data?.filter((certificate) => renewalIsOverdue(certificate, connection.now)) ??
    [];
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
  const problems = backupProblems(sources().backups?.data ?? [], connection.now);
  return problems.map((problem) => ({ ...problem, tone: 'warn', href: to`/cluster/backups` }));
}

/** Returns all issues, most severe first. */
export function currentNeeds(): Need[] {
  const details = { completeness: completenessNeeds(), sinks: sinkNeeds(), document_quota: quotaNeeds() };
  const listed = Object.entries(details).flatMap(([subject, needs]) =>
    needs.length || connection.uncertain ? [subject] : [],
  );
  return [
    unknownNeeds(),
    clusterNeeds(),
    details.completeness,
    details.sinks,
    openProblemNeeds(),
    details.document_quota,
    divergenceNeeds(),
    inboxNeeds(),
    certificateNeeds(),
    backupNeeds(),
    healthNeeds([...listed, ...itemizedSubjects()]),
  ]
    .flat()
    .sort((one, other) => Number(other.tone === 'bad') - Number(one.tone === 'bad'));
}
