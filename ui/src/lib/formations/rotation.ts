// Rotating a formation's credentials, and the grace period for expired certificates.

import { send } from '#lib/api/client.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { type Entered, REASON, reasonOption } from '#lib/forms/fields.ts';
import { commandLine, periodOption } from '#lib/text/shell.ts';
import { counted } from '#lib/text/units.ts';

type Rotation = Schemas['RotationView'];

export function startRotation({ org_id, app_id }: InFormation, { in_progress }: Rotation): Act {
  const bodyOf = (form: Entered) => ({
    secret: form.text('replaces') !== 'authority',
    authority: form.text('replaces') !== 'secret',
    emergency: form.flag('emergency'),
  });
  return {
    label: in_progress ? 'Rotate again…' : 'Rotate…',
    permission: 'formation:export-credentials',
    scope: { org_id, app_id },
    dialog: {
      title: `Rotate the credentials of ${app_id}`,
      submit: 'Rotate',
      text: 'Revoke a lost device first, or it can get the new secret. A new secret also revokes the enrollment tokens. Documents, history, sinks and the audit log stay.',
      values: { replaces: 'secret' },
      fields: [
        {
          name: 'replaces',
          label: 'Replace',
          choices: [
            ['secret', 'The secret that all devices share'],
            ['authority', 'The key that signs certificates'],
            ['both', 'Both'],
          ],
        },
        { name: 'emergency', label: 'Emergency: end the old credentials at once', kind: 'check' },
        REASON,
      ],
      warnings: async (form) =>
        form.flag('emergency') ? ['Every device is locked out until it has the new credentials.'] : [],
      command: (form) =>
        commandLine('formation rotate', [app_id], { org: org_id, ...bodyOf(form), ...reasonOption(form) }),
    },
    async run(form) {
      const options = { body: bodyOf(form), reason: form.text('reason') };
      await send('post', '/orgs/{org_id}/formations/{app_id}/rotation', { org_id, app_id }, options);
      return { message: 'Rotated. Save a backup now: earlier ones have only the old credentials.' };
    },
  };
}

export function finishRotation({ org_id, app_id }: InFormation, { waiting }: Rotation): Act {
  return {
    label: 'Finish…',
    permission: 'formation:export-credentials',
    scope: { org_id, app_id },
    danger: waiting > 0,
    dialog: {
      title: `End the old credentials of ${app_id}`,
      submit: 'Finish',
      text: waiting
        ? `This locks out ${counted(waiting, 'device')} without the new credentials.`
        : 'All devices have moved.',
      typed: waiting ? app_id : undefined,
      command: () => commandLine('formation rotate', [app_id], { org: org_id, finish: true }),
    },
    async run() {
      await send('post', '/orgs/{org_id}/formations/{app_id}/rotation/finish', { org_id, app_id });
      return { message: 'The old credentials no longer work.' };
    },
  };
}

export function confirmDevices({ org_id, app_id }: InFormation, { unconfirmed = 0 }: Rotation): Act {
  return {
    label: 'Confirm devices…',
    permission: 'certificate:issue',
    scope: { org_id, app_id },
    dialog: {
      title: `Confirm ${counted(unconfirmed, 'device')} of ${app_id}`,
      submit: 'Confirm',
      text: 'The cluster was restored, so it may lack a revocation. Revoke every lost device first: the others then get the new secret when they renew.',
      command: () => commandLine('certificate confirm', [], { org: org_id, formation: app_id, all: true }),
    },
    async run() {
      const body = { all: true };
      await send('post', '/orgs/{org_id}/formations/{app_id}/rotation/confirm', { org_id, app_id }, { body });
      return { message: 'Confirmed.' };
    },
  };
}

export function setRenewalGrace({ org_id, app_id }: InFormation): Act {
  return {
    label: 'Set grace period…',
    permission: 'formation:update',
    scope: { org_id, app_id },
    dialog: {
      title: `Grace period of ${app_id}`,
      submit: 'Save',
      fields: [
        { name: 'grace_ms', label: 'Grace period', hint: 'At most 30 d; 0 d turns it off.', required: true },
      ],
      command: (form) =>
        commandLine('formation renewal-grace', [app_id], {
          org: org_id,
          set: periodOption(form.text('grace_ms')),
        }),
    },
    async run(form) {
      const body = { grace_ms: form.milliseconds('grace_ms') ?? 0 };
      await send('put', '/orgs/{org_id}/formations/{app_id}/renewal-grace', { org_id, app_id }, { body });
      return { message: 'Saved.' };
    },
  };
}
