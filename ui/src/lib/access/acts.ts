import { SCOPE_FIELDS, providerField, rolesByPower } from '#lib/access/scope.ts';
import { send } from '#lib/api/client.ts';
import type { RowOf } from '#lib/api/routes.ts';
import { obtainSecret } from '#lib/api/secrets.ts';
import type { Scope } from '#lib/api/session.svelte.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { DRY_RUN, effectsOf } from '#lib/forms/effects.ts';
import { Entered, type FieldSpec, REASON, type Values, reasonOption, toValues } from '#lib/forms/fields.ts';
import { commandLine, periodOption } from '#lib/text/shell.ts';

type Binding = RowOf<'/access/bindings'>;
type ApiToken = RowOf<'/access/tokens'>;

const permission = 'access:change';
const roleOf = (form: Entered) => rolesByPower().find(({ role }) => role === form.text('role'));

function roleFields(form: Entered): FieldSpec[] {
  const role = roleOf(form);
  return [
    {
      name: 'role',
      label: 'Role',
      required: true,
      choices: rolesByPower()
        .map(({ role }) => role)
        .sort(),
      hint: role?.description,
    },
    ...(role?.scope === 'platform' ? [] : SCOPE_FIELDS),
  ];
}

function grantOf(form: Entered) {
  return {
    role: form.text<Binding['role']>('role'),
    ...(roleOf(form)?.scope !== 'platform' && {
      org_id: form.optional('org_id'),
      app_id: form.optional('app_id'),
    }),
  };
}

function scopeOptions(form: Entered) {
  const { org_id, app_id } = grantOf(form);
  return { org: org_id, formation: app_id };
}

export function grantRole(values: Values): Act {
  const bodyOf = (form: Entered) => ({
    ...grantOf(form),
    subject: {
      kind: form.text<'person' | 'group'>('kind'),
      provider: form.text('provider'),
      name: form.text('name'),
    },
  });
  return {
    label: 'Grant…',
    permission,
    scope: values,
    dialog: {
      title: 'Grant a role',
      submit: 'Grant',
      values: { role: 'org-viewer', ...values },
      fields: (form) => [
        { name: 'name', label: 'Name', hint: 'As reported by the identity provider.', required: true },
        { name: 'kind', label: 'Subject type', choices: ['person', 'group'], half: true },
        providerField(form.optional('org_id')),
        ...roleFields(form),
      ],
      command: (form) =>
        commandLine('role grant', [form.text('role'), form.text('name')], {
          provider: form.text('provider'),
          group: form.text('kind') === 'group',
          ...scopeOptions(form),
        }),
      trial: {
        label: 'Preview permissions',
        async run(form) {
          const { permissions } = await send(
            'post',
            '/access/bindings',
            {},
            { body: { ...bodyOf(form), dry_run: true } },
          );
          return { ok: true, text: `This grants ${permissions?.join(', ')}.` };
        },
      },
    },
    async run(form) {
      const { subject, role } = await send('post', '/access/bindings', {}, { body: bodyOf(form) });
      return { message: `Granted ${role} to ${subject.name}.` };
    },
  };
}

function revocation(
  title: string,
  scope: Scope,
  [command, id]: [string, string],
  remove: (reason: string) => Promise<unknown>,
): Act {
  return {
    label: 'Revoke…',
    permission,
    scope,
    dialog: {
      title,
      submit: 'Revoke',
      text: 'This takes effect immediately, including in active sessions.',
      fields: [REASON],
      command: (form) => commandLine(command, [id], reasonOption(form)),
    },
    async run(form) {
      await remove(form.text('reason'));
      return { message: 'Revoked.' };
    },
  };
}

export function revokeBinding(binding: Binding): Act {
  return revocation(
    `Revoke ${binding.role} from ${binding.subject.name}`,
    binding,
    ['role revoke', binding.binding_id],
    (reason) => send('delete', '/access/bindings/{binding_id}', binding, { reason }),
  );
}

export function revokeApiToken(token: ApiToken): Act {
  return revocation(
    `Revoke the token ${token.name}`,
    token,
    ['api-token delete', token.api_token_id],
    (reason) => send('delete', '/access/tokens/{api_token_id}', token, { reason }),
  );
}

export function createApiToken(scope: Scope): Act {
  return {
    label: 'New API token',
    permission,
    scope,
    dialog: {
      title: 'New API token',
      submit: 'Create',
      values: toValues({ ...scope, role: 'org-viewer', valid_for_ms: '90 d' }),
      fields: (form) => [
        { name: 'name', label: 'Name', required: true },
        ...roleFields(form),
        { name: 'valid_for_ms', label: 'Valid for', hint: 'At most 365 d.', half: true },
        {
          name: 'networks',
          label: 'Allowed networks',
          placeholder: 'any',
          hint: 'Comma-separated, such as 10.0.0.0/8.',
          half: true,
        },
      ],
      command: (form) =>
        commandLine('api-token create', [form.text('name')], {
          role: form.text('role'),
          ...scopeOptions(form),
          'valid-for': periodOption(form.text('valid_for_ms')),
          network: form.list('networks'),
        }),
    },
    async run(form) {
      const body = {
        ...grantOf(form),
        name: form.text('name'),
        networks: form.list('networks'),
        valid_for_ms: form.milliseconds('valid_for_ms'),
      };
      const secret = await obtainSecret(
        () => send('post', '/access/tokens', {}, { body }),
        (made) => made.secret,
        (lost) => send('delete', '/access/tokens/{api_token_id}', lost),
      );
      return { secret: { ...secret, title: `API token ${body.name}`, file: `${body.name}.token` } };
    },
  };
}

export function rotateApiToken(token: ApiToken): Act {
  return {
    label: 'Rotate…',
    permission,
    scope: token,
    dialog: {
      title: `Rotate the token ${token.name}`,
      submit: 'Rotate',
      values: { overlap_ms: '1 h' },
      fields: [{ name: 'overlap_ms', label: 'Keep the old secret valid for' }],
      command: (form) =>
        commandLine('api-token rotate', [token.api_token_id], {
          overlap: periodOption(form.text('overlap_ms')),
        }),
    },
    async run(form) {
      const { secret } = await send('post', '/access/tokens/{api_token_id}/rotate', token, {
        body: { overlap_ms: form.milliseconds('overlap_ms') },
      });
      // Rotating again automatically would invalidate the secret that is still in use.
      if (!secret)
        throw new Error(
          'The token was rotated, but its new secret was lost in transit. Rotating again invalidates the secret that is currently in use.',
        );
      return {
        secret: {
          title: `API token ${token.name}`,
          text: 'This secret is shown only once.',
          value: secret,
          file: `${token.name}.token`,
        },
      };
    },
  };
}

/** Anyone may revoke their own sessions. Those of others need the permission in their `scope`. */
export function endSession({ session_id, name }: RowOf<'/access/sessions'>, scope?: Scope): Act {
  const route = '/access/sessions/{session_id}';
  return {
    label: 'Revoke session…',
    permission: scope && permission,
    scope,
    dialog: {
      title: `Revoke a session of ${name}`,
      submit: 'Revoke',
      preview: () => effectsOf(send('delete', route, { session_id }, DRY_RUN)),
      command: () => commandLine('session end', [session_id]),
    },
    async run() {
      await send('delete', route, { session_id });
      return { message: 'Session revoked.' };
    },
  };
}
