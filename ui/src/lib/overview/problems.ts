// Turns the organizations' open problems into entries of "Needs attention".

import { to } from '$lib/address';
import type { Schemas } from '$lib/api/routes';
import { formationName, formationPage } from '$lib/formations/acts';
import type { Need } from '$lib/overview/needs';
import { readableResponse } from '$lib/sinks/letters';
import { asSentence, inWords, shortId, withMarks } from '$lib/text/names';
import { amount, counted } from '$lib/text/units';

type OpenProblem = Schemas['OpenProblem'];

/** Maximum number of silent devices that an entry names. */
const NAMES_MAX = 10;
/** The overview has other sources for these. */
const LISTED_ELSEWHERE = ['completeness', 'sinks', 'history'];
const QUOTAS: Record<string, string | undefined> = {
  max_formations: 'formations',
  max_cdc_sinks: 'sinks',
  max_enrollments_per_hour: 'enrollments per hour',
  max_journal_bytes: 'journal size',
  max_peers_per_formation: 'devices',
  max_documents_per_formation: 'documents',
};

/** The subject of a formation's problem starts with the formation's ID. */
function subjectOf({ app_id, subject }: OpenProblem): string {
  return app_id ? subject.slice(app_id.length + 1) : subject;
}

function silentNeed(problems: OpenProblem[]): Need {
  const formation = { org_id: problems[0].org_id, app_id: problems[0].app_id ?? '' };
  const names = problems
    .map(subjectOf)
    .sort(new Intl.Collator('en', { numeric: true }).compare)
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

function needOf(problem: OpenProblem): Need {
  const { org_id, app_id, kind, subject, message } = problem;
  const owner = app_id ? `Formation ${formationName({ org_id, app_id })}` : `Organization ${org_id}`;
  const href = app_id ? formationPage({ org_id, app_id }) : to`/orgs/${org_id}`;
  if (kind === 'formation_lost')
    return {
      tone: 'warn',
      text: `${owner} has lost all its devices`,
      detail: 'None is connected. If that is normal, set a contact interval.',
      href: `${href}/devices`,
    };
  if (kind === 'notifiers')
    return {
      tone: 'warn',
      text: `Notifier ${subject} (${org_id}) is failing`,
      detail: readableResponse(message.replace(/^notifier \S+ fails: /, '')),
      href: `${href}/notifiers`,
    };
  const detail = asSentence(message);
  if (kind !== 'quota') return { tone: 'warn', text: `${owner}: ${inWords(kind)}`, detail, href };
  const quota = subjectOf(problem);
  // All quotas are edited on the organization's page.
  return {
    tone: 'warn',
    text: `${owner} is at or near its quota of ${QUOTAS[quota] ?? quota}`,
    detail,
    href: to`/orgs/${org_id}`,
  };
}

/** `nearDocumentQuota` names the formations that already have an entry for their quota of documents. */
export function problemNeeds(problems: OpenProblem[], nearDocumentQuota: string[]): Need[] {
  const ownerOf = ({ org_id, app_id }: OpenProblem) => `${org_id}/${app_id}`;
  const silent = problems.filter(({ kind }) => kind === 'silent_devices');
  const others = problems.filter(
    (problem) =>
      ![...LISTED_ELSEWHERE, 'silent_devices'].includes(problem.kind) &&
      !(subjectOf(problem) === 'max_documents_per_formation' && nearDocumentQuota.includes(ownerOf(problem))),
  );
  return [...[...Map.groupBy(silent, ownerOf).values()].map(silentNeed), ...others.map(needOf)];
}
