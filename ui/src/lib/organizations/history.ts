// History retention deletes the old changes of an organization's documents.

import { send } from '#lib/api/client.ts';
import { Problem } from '#lib/api/problem.ts';
import type { Schemas } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { type Entered, REASON, reasonOption, toValues } from '#lib/forms/fields.ts';
import { retentionOf, retentionOptions } from '#lib/organizations/retention.ts';
import { commandLine } from '#lib/text/shell.ts';
import { BYTE_UNITS, TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

type History = Schemas['HistoryView'];

function optionsOf(form: Entered) {
  try {
    return retentionOptions(retentionOf(form));
  } catch {
    // The limits are still being typed.
    return { 'max-age': form.text('max_age_ms'), 'max-bytes': form.text('max_bytes') };
  }
}

export function setRetention(org_id: string, { retention, revision }: History): Act {
  return {
    label: 'Set retention…',
    permission: 'organization:change-retention',
    scope: { org_id },
    danger: true,
    dialog: {
      title: `Limit the history of ${org_id}`,
      submit: 'Set retention',
      text: 'History beyond either limit is deleted permanently. Each document keeps its current content and its newest 256 events. Sinks are not affected.',
      typed: org_id,
      values: toValues({
        max_age_ms: exactQuantity(retention?.max_age_ms, TIME_UNITS),
        max_bytes: exactQuantity(retention?.max_bytes, BYTE_UNITS),
      }),
      fields: [
        {
          name: 'max_age_ms',
          label: 'Max age',
          hint: 'Such as 90 d. Choose more than the longest time that a device is offline.',
          placeholder: 'unlimited',
        },
        { name: 'max_bytes', label: 'Max size', hint: 'Such as 10 GiB.', placeholder: 'unlimited' },
        REASON,
      ],
      command: (form) =>
        commandLine('org set-retention', [org_id], { ...optionsOf(form), ...reasonOption(form) }),
    },
    async run(form) {
      const body = retentionOf(form);
      if (body.max_age_ms === undefined && body.max_bytes === undefined)
        throw Problem.ofField('max_age_ms', 'Enter an age, a size or both.');
      const reason = form.text('reason');
      await send('put', '/orgs/{org_id}/history/retention', { org_id }, { body, revision, reason });
      return { message: 'Saved.' };
    },
  };
}

export function removeRetention(org_id: string, { revision }: History): Act {
  return {
    label: 'Keep everything…',
    permission: 'organization:change-retention',
    scope: { org_id },
    dialog: {
      title: `Keep all history of ${org_id}`,
      submit: 'Keep everything',
      text: "No further history is deleted, so disk usage grows with every change. Deleted history doesn't return.",
      command: () => commandLine('org remove-retention', [org_id]),
    },
    async run() {
      await send('delete', '/orgs/{org_id}/history/retention', { org_id }, { revision });
      return { message: 'Saved.' };
    },
  };
}
