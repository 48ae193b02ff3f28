// Without an organization, a notifier is the platform's.

import { read } from '#lib/api/cache.ts';
import { readOnce, send } from '#lib/api/client.ts';
import { Problem } from '#lib/api/problem.ts';
import type { Schemas } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { type Entered, type FieldSpec, REASON, reasonOption } from '#lib/forms/fields.ts';
import { KEEPS_CREDENTIALS, REMOVE_CREDENTIALS_FIELD, keptCredentials } from '#lib/sinks/credentials.ts';
import { credentialFields, credentialsOf, signingSecret } from '#lib/sinks/destination.ts';
import { commandLine, periodOption } from '#lib/text/shell.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

type Notifier = Schemas['NotifierView'];

export const FORMATS: Record<string, string> = { json: 'signed JSON', slack: 'Slack or Mattermost' };

const NAME: FieldSpec = { name: 'name', label: 'Name', hint: 'Letters, digits, - and _.', required: true };
const SETTINGS: FieldSpec[] = [
  { name: 'format', label: 'Format', choices: Object.entries(FORMATS) },
  {
    name: 'delay_ms',
    label: 'Delay',
    placeholder: '30 s',
    hint: 'How long a problem must last before it is sent.',
    half: true,
  },
  {
    name: 'heartbeat_interval_ms',
    label: 'Heartbeat',
    placeholder: 'none',
    hint: 'Sent after this long without a message, such as 5 min.',
    half: true,
  },
  {
    name: 'selector',
    label: 'Only these devices',
    hint: 'A condition on labels, such as team = "harbor". Other problems are then not sent. Leave empty for all.',
  },
];

export function readNotifiers(org_id?: string) {
  return org_id ? read('/orgs/{org_id}/notifiers', { org_id }) : read('/cluster/notifiers', {});
}

function readCredentialNames(org_id: string | undefined, notifier: string) {
  return org_id
    ? readOnce('/orgs/{org_id}/notifiers/{notifier}/credentials', { org_id, notifier })
    : readOnce('/cluster/notifiers/{notifier}/credentials', { notifier });
}

export function ownerOption(org_id?: string) {
  return { org: org_id, platform: !org_id };
}

function access(org_id?: string) {
  return { permission: org_id ? 'organization:update' : 'settings:update', scope: { org_id } };
}

/** Without a stored notifier, creates one. */
export function setNotifier(org_id: string | undefined, stored?: Notifier): Act {
  const nameOf = (form: Entered) => stored?.name ?? form.text('name');
  const changesCredentials = (form: Entered) =>
    [...credentialFields('Webhook'), REMOVE_CREDENTIALS_FIELD].some(({ name }) => form.flag(name));
  const url: FieldSpec = {
    name: 'url',
    label: 'Webhook URL',
    secret: true,
    required: !stored,
    hint: stored
      ? `Leave empty to keep the URL at ${stored.origin}. ${KEEPS_CREDENTIALS}`
      : 'Stored as a secret. Only its scheme, host and port are shown again.',
  };
  return {
    label: stored ? 'Edit…' : 'New notifier',
    ...access(org_id),
    dialog: {
      title: stored ? `Edit ${stored.name}` : `New notifier for ${org_id ?? 'the platform'}`,
      submit: stored ? 'Save' : 'Create',
      changedBy: stored && null,
      values: {
        // Selects the credential fields.
        kind: 'Webhook',
        format: stored?.format ?? 'json',
        delay_ms: exactQuantity(stored?.delay_ms, TIME_UNITS),
        heartbeat_interval_ms: exactQuantity(stored?.heartbeat_interval_ms, TIME_UNITS),
        selector: stored?.selector ?? '',
      },
      fields: (form) => [
        ...(stored ? [] : [NAME]),
        url,
        ...SETTINGS,
        ...credentialFields('Webhook').filter(
          ({ name }) => name !== 'signing_secret' || form.text('format') !== 'slack',
        ),
        ...(stored ? [REMOVE_CREDENTIALS_FIELD] : []),
      ],
      command: (form) =>
        commandLine('notifier set', [nameOf(form)], {
          ...ownerOption(org_id),
          'webhook-file': (!stored || form.flag('url') || changesCredentials(form)) && 'webhook.url',
          'credentials-file': changesCredentials(form) && 'credentials.json',
          format: form.text('format'),
          delay: periodOption(form.text('delay_ms').replace(/^0$/, '0s')) || (stored && '30s'),
          heartbeat:
            periodOption(form.text('heartbeat_interval_ms')) || (!!stored?.heartbeat_interval_ms && '0s'),
          selector: form.text('selector'),
          'selector=': !form.text('selector') && !!stored?.selector,
        }),
    },
    async run(form) {
      const notifier = nameOf(form);
      const replacesSecrets = stored && (form.flag('url') || changesCredentials(form));
      const body = {
        url: form.optional('url'),
        credentials: credentialsOf(form),
        keep_credentials: replacesSecrets
          ? keptCredentials(form, await readCredentialNames(org_id, notifier))
          : undefined,
        format: form.text('format'),
        delay_ms: form.milliseconds('delay_ms'),
        heartbeat_interval_ms: form.milliseconds('heartbeat_interval_ms') || undefined,
        selector: form.optional('selector'),
      };
      // Revision 0 keeps the request from replacing an existing notifier.
      const options = { body, revision: stored?.revision ?? 0 };
      const saved = await (
        org_id
          ? send('put', '/orgs/{org_id}/notifiers/{notifier}', { org_id, notifier }, options)
          : send('put', '/cluster/notifiers/{notifier}', { notifier }, options)
      ).catch((problem: Problem) => {
        const isTaken = !stored && problem.status === 412;
        throw isTaken ? Problem.ofField('name', `A notifier named ${notifier} already exists.`) : problem;
      });
      // Slack and Mattermost don't check signatures.
      return {
        message: 'Saved.',
        secret: saved.format === 'slack' ? undefined : signingSecret(saved.signing_secret),
      };
    },
  };
}

export function testNotifier(org_id: string | undefined, { name: notifier }: Notifier): Act {
  return {
    label: 'Send a test',
    ...access(org_id),
    async run() {
      const { failure } = await (org_id
        ? send('post', '/orgs/{org_id}/notifiers/{notifier}/test', { org_id, notifier })
        : send('post', '/cluster/notifiers/{notifier}/test', { notifier }));
      if (failure) throw new Error(`The test message failed: ${failure}`);
      return { message: 'The webhook acknowledged the test message.' };
    },
  };
}

export function deleteNotifier(org_id: string | undefined, { name: notifier, revision }: Notifier): Act {
  return {
    label: 'Delete…',
    ...access(org_id),
    danger: true,
    dialog: {
      title: `Delete ${notifier}`,
      submit: 'Delete',
      text: 'The webhook receives no more messages, not even the resolution of open problems.',
      fields: [REASON],
      command: (form) =>
        commandLine('notifier delete', [notifier], { ...ownerOption(org_id), ...reasonOption(form) }),
    },
    async run(form) {
      const options = { revision, reason: form.text('reason') };
      await (org_id
        ? send('delete', '/orgs/{org_id}/notifiers/{notifier}', { org_id, notifier }, options)
        : send('delete', '/cluster/notifiers/{notifier}', { notifier }, options));
      return { message: `Deleted ${notifier}.` };
    },
  };
}
