import { readOnce, send } from '#lib/api/client.ts';
import type { AnswerOf, Schemas } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { type Entered, type FieldSpec, REASON, reasonOption, toValues } from '#lib/forms/fields.ts';
import { KEEPS_CREDENTIALS, REMOVE_CREDENTIALS_FIELD, keptCredentials } from '#lib/sinks/credentials.ts';
import {
  FORWARDING_KIND_FIELD,
  credentialFields,
  credentialsOf,
  destinationOf,
  destinationValues,
  settingFields,
  signingSecret,
} from '#lib/sinks/destination.ts';
import { commandLine } from '#lib/text/shell.ts';
import { amount } from '#lib/text/units.ts';

type Forwarding = AnswerOf<'/cluster/audit/forwarding'>['forwarding'];

export function verifyChain(org_id: string | undefined, entries: number): Act {
  return {
    label: `Verify all ${amount(entries)}`,
    async run() {
      await send('post', '/jobs', {}, { body: { kind: 'verify', org_id } });
    },
  };
}

export function signChain(org_id?: string): Act {
  return {
    label: 'Sign now',
    async run() {
      await (org_id
        ? send('post', '/orgs/{org_id}/audit/checkpoints', { org_id })
        : send('post', '/cluster/audit/checkpoints', {}));
      return { message: 'Checkpoint signed.' };
    },
  };
}

export function forwardChain(org_id: string | undefined, stored: Forwarding): Act {
  const options: FieldSpec[] = [
    { name: 'checkpoints_only', label: 'Signed checkpoints only', kind: 'check' },
  ];
  if (!org_id) options.push({ name: 'all_chains', label: "Include every organization's log", kind: 'check' });
  return {
    label: 'Forward…',
    permission: 'audit:forward',
    scope: { org_id },
    dialog: {
      title: 'Forward the audit log',
      submit: 'Save',
      text: stored ? KEEPS_CREDENTIALS : "A copy that the gateway can't modify reveals any later tampering.",
      values: stored
        ? {
            ...destinationValues(stored.sink_type),
            ...toValues({ checkpoints_only: stored.checkpoints_only, all_chains: stored.all_chains }),
          }
        : { kind: 'Webhook' },
      fields: (form) => [
        // The tables of a Postgres sink hold documents, so an audit log can't go there.
        {
          ...FORWARDING_KIND_FIELD,
          choices: FORWARDING_KIND_FIELD.choices?.filter(([kind]) => kind !== 'Postgres'),
        },
        ...settingFields(form.text('kind')).filter(
          ({ name }) => !['Kafka/envelope', 'Mqtt/retain'].includes(name),
        ),
        ...options,
        ...credentialFields(form.text('kind')),
        ...(stored ? [REMOVE_CREDENTIALS_FIELD] : []),
      ],
    },
    async run(form) {
      const body = {
        sink_type: destinationOf(form),
        credentials: credentialsOf(form),
        checkpoints_only: form.flag('checkpoints_only'),
        all_chains: form.flag('all_chains'),
      };
      const saved = await (stored
        ? updateForwarding(org_id, body, form, stored.revision)
        : setForwarding(org_id, body));
      return { message: 'Saved.', secret: signingSecret(saved.signing_secret) };
    },
  };
}

function setForwarding(org_id: string | undefined, body: Schemas['ForwardingBody']) {
  return org_id
    ? send('put', '/orgs/{org_id}/audit/forwarding', { org_id }, { body })
    : send('put', '/cluster/audit/forwarding', {}, { body });
}

async function updateForwarding(
  org_id: string | undefined,
  settings: Schemas['ForwardingBody'],
  form: Entered,
  revision: number,
) {
  const names = await (org_id
    ? readOnce('/orgs/{org_id}/audit/forwarding/credentials', { org_id })
    : readOnce('/cluster/audit/forwarding/credentials', {}));
  const options = { body: { ...settings, keep_credentials: keptCredentials(form, names) }, revision };
  return org_id
    ? send('patch', '/orgs/{org_id}/audit/forwarding', { org_id }, options)
    : send('patch', '/cluster/audit/forwarding', {}, options);
}

export function stopForwarding(org_id?: string): Act {
  return {
    label: 'Stop…',
    permission: 'audit:forward',
    scope: { org_id },
    dialog: {
      title: 'Stop forwarding the audit log',
      submit: 'Stop',
      text: 'Entries that were already forwarded remain at the destination.',
      fields: [REASON],
      command: (form) => commandLine('audit forward delete', [], { org: org_id, ...reasonOption(form) }),
    },
    async run(form) {
      const options = { reason: form.text('reason') };
      await (org_id
        ? send('delete', '/orgs/{org_id}/audit/forwarding', { org_id }, options)
        : send('delete', '/cluster/audit/forwarding', {}, options));
    },
  };
}
