import { to } from '#lib/address.ts';
import { send } from '#lib/api/client.ts';
import type { Schemas } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { DRY_RUN, effectsOf } from '#lib/forms/effects.ts';
import { Entered, REASON, reasonOption, toValues } from '#lib/forms/fields.ts';
import { changedFields } from '#lib/forms/merge.ts';
import { commandLine } from '#lib/text/shell.ts';
import { BYTE_UNITS, exactQuantity } from '#lib/text/units.ts';

export type Organization = Schemas['OrganizationView'];

const COUNTED_QUOTAS = Object.entries({
  max_formations: 'formations',
  max_cdc_sinks: 'sinks',
  max_peers_per_formation: 'devices per formation',
  max_documents_per_formation: 'documents per formation',
  max_enrollments_per_hour: 'enrollments per hour',
});

export const ID_HINT = "Letters, digits, _ and -. It can't be changed later.";

export function createOrganization(): Act {
  return {
    label: 'New organization',
    permission: 'organization:create',
    dialog: {
      title: 'New organization',
      submit: 'Create',
      fields: [
        { name: 'org_id', label: 'ID', hint: ID_HINT, required: true },
        { name: 'display_name', label: 'Name', hint: 'Display name. Defaults to the ID.' },
      ],
    },
    async run(form) {
      const org_id = form.text('org_id');
      await send(
        'post',
        '/orgs',
        {},
        { body: { org_id, display_name: form.optional('display_name') ?? org_id } },
      );
      return { address: to`/orgs/${org_id}` };
    },
  };
}

export function changeOrganization(organization: Organization): Act {
  const { display_name, quotas, revision, changed_by } = organization;
  const quotasOf = (form: Entered) => ({
    ...Object.fromEntries(COUNTED_QUOTAS.map(([name]) => [name, form.integer(name)])),
    max_journal_bytes: form.bytes('max_journal_bytes'),
  });
  const bodyOf = (form: Entered, base: Entered) =>
    changedFields(
      (entered) => ({
        display_name: entered.text('display_name'),
        quotas: changedFields(quotasOf, entered, base),
      }),
      form,
      base,
    );
  return {
    label: 'Edit…',
    permission: 'organization:update',
    scope: organization,
    dialog: {
      title: `Edit ${organization.org_id}`,
      submit: 'Save',
      changedBy: changed_by,
      values: toValues({
        display_name,
        ...quotas,
        max_journal_bytes: exactQuantity(quotas.max_journal_bytes, BYTE_UNITS),
      }),
      fields: [
        { name: 'display_name', label: 'Name', required: true },
        ...[...COUNTED_QUOTAS, ['max_journal_bytes', 'undelivered journal size']].map(([name, label]) => ({
          name,
          label: `Max ${label}`,
          half: true,
          required: true,
        })),
      ],
      effects: (form, base) =>
        effectsOf(send('patch', '/orgs/{org_id}', organization, { ...DRY_RUN, body: bodyOf(form, base) })),
    },
    async run(form, base) {
      await send('patch', '/orgs/{org_id}', organization, { body: bodyOf(form, base), revision });
      return { message: 'Saved.' };
    },
  };
}

export function deleteOrganization({ org_id, revision }: Organization): Act {
  return {
    label: 'Delete…',
    permission: 'organization:delete',
    scope: { org_id },
    danger: true,
    dialog: {
      title: `Delete ${org_id}`,
      submit: 'Delete',
      typed: org_id,
      fields: [REASON],
      preview: () => effectsOf(send('delete', '/orgs/{org_id}', { org_id }, DRY_RUN)),
      command: (form) => commandLine('org delete', [org_id], reasonOption(form)),
    },
    async run(form) {
      await send('delete', '/orgs/{org_id}', { org_id }, { revision, reason: form.text('reason') });
      return { message: `Deleted ${org_id}.`, address: to`/orgs` };
    },
  };
}
