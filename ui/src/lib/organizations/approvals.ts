// Under the two-person rule, the most sensitive actions require another person's approval first.

import { to } from '#lib/address.ts';
import { read } from '#lib/api/cache.ts';
import { send } from '#lib/api/client.ts';
import { Problem } from '#lib/api/problem.ts';
import type { BodyOf, RowOf } from '#lib/api/routes.ts';
import { session } from '#lib/api/session.svelte.ts';
import type { Act, Outcome } from '#lib/forms/acts.svelte.ts';
import { REASON } from '#lib/forms/fields.ts';
import { retentionInWords, retentionOptions } from '#lib/organizations/retention.ts';
import { inWords } from '#lib/text/names.ts';
import { commandLine } from '#lib/text/shell.ts';

export type Approval = RowOf<'/orgs/{org_id}/approvals'>;
type GuardedAct = BodyOf<'/orgs/{org_id}/approvals'>['act'];

export function guardedActName(act: GuardedAct): string {
  if (act.kind === 'limit_history') return `limit history to ${retentionInWords(act.retention)}`;
  if (act.kind === 'change') return act.description;
  const { kind, ...target } = act;
  return `${inWords(kind)} ${Object.values(target).filter(Boolean).join('/')}`.trim();
}

/** Runs an action. If the two-person rule blocks it, continues with a request for the approval that it lacks. */
export async function withApproval(run: () => Promise<Outcome | void>): Promise<Outcome | void> {
  try {
    return await run();
  } catch (error) {
    const { approval } = Problem.from(error);
    if (!approval) throw error;
    return { next: requestApproval(approval.org_id, approval.act), keepsDraft: true };
  }
}

function requestApproval(org_id: string, act: GuardedAct): Act {
  return {
    label: 'Request approval',
    dialog: {
      title: 'A second person must approve',
      submit: 'Request approval',
      text: `No changes were made: the two-person rule is enabled for ${org_id}. After someone else approves “${guardedActName(act)}”, repeat the action. This tab keeps what you have entered, except secrets.`,
      fields: [{ ...REASON, required: true }],
      command: (form) =>
        commandLine('approval request', [act.kind.replaceAll('_', '-')], {
          org: org_id,
          formation: 'app_id' in act && act.app_id,
          node: 'node_id' in act && act.node_id,
          sink: 'sink_id' in act && act.sink_id,
          description: 'description' in act && act.description,
          ...('retention' in act && retentionOptions(act.retention)),
          reason: form.text('reason'),
        }),
    },
    async run(form) {
      await send(
        'post',
        '/orgs/{org_id}/approvals',
        { org_id },
        { body: { act, reason: form.text('reason') } },
      );
      return { message: 'Approval requested.', address: to`/orgs/${org_id}/approvals` };
    },
  };
}

export function isOwnRequest({ requested_by }: Approval): boolean {
  return requested_by === session.current?.principal;
}

/** Returns the requests of all organizations on which the user may decide, and their own denied ones. */
export function readOwnApprovals(): Approval[] {
  return (session.current?.grants.length && read('/approvals', {}).data) || [];
}

export function awaitsMyApproval(approval: Approval): boolean {
  return !approval.approved_by && !approval.denied_by && !isOwnRequest(approval);
}

export function grantApproval({ org_id, approval_id, act, requested_by }: Approval): Act {
  return {
    label: 'Approve…',
    dialog: {
      title: act.kind === 'change' ? 'Approve a change' : `Approve: ${guardedActName(act)}`,
      submit: 'Approve',
      text: `${requested_by} can then perform this action once${act.kind === 'change' ? `: ${act.description}` : '.'}`,
      command: () => commandLine('approval approve', [approval_id], { org: org_id }),
    },
    async run() {
      await send('post', '/orgs/{org_id}/approvals/{approval_id}/approve', { org_id, approval_id });
    },
  };
}

export function withdrawApproval(approval: Approval): Act {
  const { org_id, approval_id } = approval;
  return {
    label: isOwnRequest(approval) ? 'Withdraw' : 'Deny',
    async run() {
      await send('delete', '/orgs/{org_id}/approvals/{approval_id}', { org_id, approval_id });
    },
  };
}

export function switchTwoPersonRule(org_id: string, enabled: boolean): Act {
  const label = enabled ? 'Enable' : 'Disable';
  return {
    label: `${label}…`,
    permission: 'access:change',
    scope: { org_id },
    dialog: {
      title: `${label} the two-person rule`,
      submit: label,
      text: "Disabling the rule also requires a second person's approval.",
      command: () => commandLine('approval rule', [enabled ? 'on' : 'off'], { org: org_id }),
    },
    async run() {
      await send('put', '/orgs/{org_id}/two-person-rule', { org_id }, { body: { enabled } });
      return {};
    },
  };
}
