// Turns the gateway's open problems into entries of "Needs attention".

import { to } from '#lib/address.ts';
import type { Schemas } from '#lib/api/routes.ts';
import { finishUpgrade } from '#lib/cluster/acts.ts';
import type { ClusterStatus } from '#lib/cluster/members.ts';
import { formationName, formationPage } from '#lib/formations/acts.ts';
import type { Need } from '#lib/overview/needs.ts';
import { ROOT } from '#lib/root.ts';
import { asSentence, compareNames, inWords, shortId, withMarks } from '#lib/text/names.ts';
import { amount, counted } from '#lib/text/units.ts';

type OpenProblem = Schemas['OpenProblem'];

/** Maximum number of silent devices that an entry names. */
const NAMES_MAX = 10;

/** The subject of a formation's problem starts with the formation's ID. */
function subjectOf({ app_id, subject }: OpenProblem): string {
  return app_id ? subject.slice(app_id.length + 1) : subject;
}

function silentNeed(problems: OpenProblem[]): Need {
  const formation = { org_id: problems[0].org_id, app_id: problems[0].app_id ?? '' };
  const names = problems
    .map(subjectOf)
    .sort(compareNames)
    .slice(0, NAMES_MAX)
    .map((name) => withMarks(name.replace(/^[0-9a-f]{64}$/, shortId)));
  const more = problems.length - names.length;
  return {
    tone: 'warn',
    text: `${counted(problems.length, 'device is', 'devices are')} silent in ${formationName(formation)}`,
    detail: names.join(', ') + (more ? ` and ${amount(more)} more` : ''),
    href: `${formationPage(formation)}/devices?filter=state:silent`,
  };
}

/** Returns the action that resolves a problem. It needs the cluster's status, which not everyone may read. */
function actOf(kind: string, cluster?: ClusterStatus): Need['act'] {
  return kind === 'upgrade' && cluster?.upgrade ? finishUpgrade(cluster, cluster.upgrade.to) : undefined;
}

/** A node with an older build sends only the kind and the message. */
export function needOf(
  { kind, message, title, link, since, critical }: OpenProblem,
  cluster?: ClusterStatus,
): Need {
  return {
    tone: critical ? 'bad' : 'warn',
    text: withMarks(title || inWords(kind)),
    detail: asSentence(message).replaceAll('`', ''),
    since,
    href: link ? ROOT + link : to`/orgs`,
    act: actOf(kind, cluster),
  };
}

/** Returns one entry for each problem, and one for all silent devices of a formation. */
export function problemNeeds(problems: OpenProblem[], cluster?: ClusterStatus): Need[] {
  const silent = problems.filter(({ kind }) => kind === 'silent_devices');
  const byFormation = Map.groupBy(silent, ({ org_id, app_id }) => `${org_id}/${app_id}`);
  const others = problems.filter(({ kind }) => kind !== 'silent_devices');
  return [...[...byFormation.values()].map(silentNeed), ...others.map((problem) => needOf(problem, cluster))];
}
