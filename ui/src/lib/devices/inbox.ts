import { read } from '#lib/api/cache.ts';
import { send } from '#lib/api/client.ts';
import type { BodyOf, RowOf } from '#lib/api/routes.ts';
import { session } from '#lib/api/session.svelte.ts';
import { RIGHTS_FIELDS, rightsOf, rightsOptions } from '#lib/devices/rights.ts';
import { formationName } from '#lib/formations/acts.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { Entered, REASON } from '#lib/forms/fields.ts';
import { nameWarnings, readsAs, withMarks } from '#lib/text/names.ts';
import { commandLine } from '#lib/text/shell.ts';

export type Applicant = RowOf<'/enrollments'>;
type Decision = BodyOf<'/enrollments/decisions'>['decisions'][number]['decision'];

/** Maximum number of decisions per request. */
const DECISIONS_MAX = 100;
const DECIDE = 'enrollment:decide';

export function applicantKey(applicant: Applicant): string {
  return `${formationName(applicant)}/${applicant.public_key}`;
}

/** Checks a name against other enrollment requests, and against certified names with the same prefix. */
export function applicantWarnings(applicant: Applicant, all: Applicant[]): string[] {
  const { org_id, app_id, node_id, public_key } = applicant;
  // Names in a fleet share the prefix before their number, so one request serves many rows.
  const name = readsAs(node_id).split(/[\d_-]/)[0];
  const certified = session.may('certificate:read', applicant)
    ? read('/certificates', {}, { org_id, app_id, name, limit: 1000 }).data
    : [];
  const others = [...(certified?.filter(({ revoked }) => !revoked) ?? []), ...all].filter(
    (other) => other.public_key !== public_key && formationName(other) === formationName(applicant),
  );
  return nameWarnings(
    node_id,
    others.map((other) => other.node_id),
  );
}

function named(applicants: Applicant[]): string {
  return applicants.length === 1 ? withMarks(applicants[0].node_id) : `${applicants.length} devices`;
}

async function decide(applicants: Applicant[], decisionFor: (applicant: Applicant) => Decision) {
  const failures: string[] = [];
  for (let first = 0; first < applicants.length; first += DECISIONS_MAX) {
    const batch = applicants.slice(first, first + DECISIONS_MAX);
    const decisions = batch.map((applicant) => ({
      org_id: applicant.org_id,
      app_id: applicant.app_id,
      public_key: applicant.public_key,
      decision: decisionFor(applicant),
    }));
    const results = await send('post', '/enrollments/decisions', {}, { body: { decisions } });
    failures.push(
      ...results.flatMap(({ status, detail }, index) =>
        status < 300 ? [] : `${named([batch[index]])}: ${detail}`,
      ),
    );
  }
  if (failures.length)
    throw new Error(`${failures.length} of ${applicants.length} failed. ${failures.join('; ')}`);
}

export async function approveDevice(applicant: Applicant, form: Entered) {
  await send('post', '/orgs/{org_id}/formations/{app_id}/enrollments/{public_key}/approve', applicant, {
    body: { ...rightsOf(form), node_id: applicant.node_id },
  });
}

export function approveDevices(applicants: Applicant[]): Act {
  return {
    label: `Approve ${applicants.length}…`,
    permission: DECIDE,
    scope: applicants[0],
    dialog: {
      title: `Approve ${named(applicants)}`,
      submit: 'Approve',
      text: applicants.map(({ node_id }) => withMarks(node_id)).join(', '),
      fields: RIGHTS_FIELDS,
      command: (form) =>
        applicants
          .map(({ org_id, app_id, public_key, node_id }) =>
            commandLine('enrollment approve', [public_key, node_id], {
              org: org_id,
              formation: app_id,
              ...rightsOptions(form),
            }),
          )
          .join('\n'),
    },
    async run(form) {
      await decide(applicants, ({ node_id }) => ({ approve: { ...rightsOf(form), node_id } }));
      return { message: `Approved ${named(applicants)}.` };
    },
  };
}

export function denyDevices(applicants: Applicant[], label = `Deny ${applicants.length}…`): Act {
  return {
    label,
    permission: DECIDE,
    scope: applicants[0],
    dialog: {
      title: `Deny ${named(applicants)}`,
      submit: 'Deny',
      fields: [{ ...REASON, hint: 'Sent to the device. A denied request can be reopened.' }],
      command: (form) =>
        applicants
          .map(({ org_id, app_id, public_key }) =>
            commandLine('enrollment deny', [public_key], {
              org: org_id,
              formation: app_id,
              reason: form.text('reason'),
            }),
          )
          .join('\n'),
    },
    async run(form) {
      await decide(applicants, () => ({ deny: { reason: form.optional('reason') } }));
      return { message: `Denied ${named(applicants)}.` };
    },
  };
}

export function reopenRequest(applicant: Applicant): Act {
  return {
    label: 'Reopen request',
    permission: DECIDE,
    scope: applicant,
    async run() {
      await send('post', '/orgs/{org_id}/formations/{app_id}/enrollments/{public_key}/reopen', applicant);
      return { message: `Reopened the request from ${named([applicant])}.` };
    },
  };
}
