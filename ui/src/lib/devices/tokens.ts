import { send } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import { obtainSecret } from '#lib/api/secrets.ts';
import type { Tone } from '#lib/components/tone.ts';
import { RIGHTS_FIELDS, rightsOf } from '#lib/devices/rights.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { commandLine } from '#lib/text/shell.ts';

type Token = Schemas['TokenView'];

export function tokenState(
  { revoked, expires_at, uses, max_uses }: Token,
  now: number,
): { tone: Tone; text: string } {
  const ended = revoked
    ? 'revoked'
    : (expires_at ?? Infinity) <= now
      ? 'expired'
      : uses >= (max_uses ?? Infinity) && 'used up';
  return ended ? { tone: 'off', text: ended } : { tone: 'well', text: 'valid' };
}

/** Creates a token, and returns it with its secrets and the notice to show with them. */
export async function issueToken(
  { org_id, app_id }: InFormation,
  settings: Omit<Schemas['TokenBody'], 'app_id'>,
) {
  const body = { ...settings, app_id };
  const { made, value, text } = await obtainSecret(
    () => send('post', '/orgs/{org_id}/tokens', { org_id }, { body }),
    ({ token }) => token,
    (lost) => send('post', '/orgs/{org_id}/tokens/{token_id}/revoke', lost),
  );
  return { token: made, value, text };
}

export function createToken({ org_id, app_id }: InFormation): Act {
  return {
    label: 'New token',
    permission: 'token:create',
    scope: { org_id, app_id },
    dialog: {
      title: `New token for ${app_id}`,
      submit: 'Create',
      values: { label: `${app_id} devices`, max_uses: '1', expires_at: '7 d' },
      fields: [
        { name: 'label', label: 'Label', required: true },
        { name: 'max_uses', label: 'Max uses', hint: 'Leave empty for unlimited.', half: true },
        {
          name: 'expires_at',
          label: 'Expires after',
          kind: 'duration',
          hint: 'Leave empty to never expire.',
          half: true,
        },
        ...RIGHTS_FIELDS.map((field) => ({ ...field, advanced: true })),
      ],
    },
    async run(form) {
      const lifeMs = form.milliseconds('expires_at');
      const uses = form.integer('max_uses');
      if (uses === 0) throw Problem.ofField('max_uses', 'Enter at least 1, or leave it empty for unlimited.');
      if (lifeMs === 0)
        throw Problem.ofField('expires_at', 'Enter a duration, or leave it empty to never expire.');
      const { token, value, text } = await issueToken(
        { org_id, app_id },
        {
          ...rightsOf(form),
          label: form.text('label'),
          max_uses: uses ?? 0,
          expires_at: lifeMs ? Date.now() + connection.skewMs + lifeMs : 0,
        },
      );
      const secret = { title: `Token for ${app_id}`, text, value, file: `${app_id}.token` };
      const command = token.join && commandLine('mesh-node --name "$(hostname)"', [], { join: token.join });
      return { secret: { ...secret, command: command ?? undefined } };
    },
  };
}

/** Revokes a token, or deletes it if it is already revoked. */
export function retireToken(token: Token): Act {
  const [label, verb] = token.revoked ? ['Delete', 'delete'] : ['Revoke', 'revoke'];
  return {
    label: `${label}…`,
    permission: `token:${verb}`,
    scope: token,
    dialog: {
      title: `${label} the token “${token.label}”`,
      submit: label,
      text: 'No more devices can enroll with this token or its join string. Devices that already enrolled are not affected.',
      command: () => commandLine(`token ${verb}`, [token.token_id], { org: token.org_id }),
    },
    async run() {
      await (token.revoked
        ? send('delete', '/orgs/{org_id}/tokens/{token_id}', token)
        : send('post', '/orgs/{org_id}/tokens/{token_id}/revoke', token));
      return { message: `Token ${verb}d.` };
    },
  };
}
