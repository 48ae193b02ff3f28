// Offboarding, and a provider's SCIM token.

import { providerField } from '#lib/access/scope.ts';
import { readOnce, send } from '#lib/api/client.ts';
import type { RowOf, Schemas } from '#lib/api/routes.ts';
import type { Scope } from '#lib/api/session.svelte.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { type Entered, REASON, reasonOption } from '#lib/forms/fields.ts';
import { commandLine, periodOption } from '#lib/text/shell.ts';
import { DAY_MS } from '#lib/text/units.ts';

type Provider = RowOf<'/access/idps'>;

export function offboard(scope: Scope): Act {
  const personOf = (form: Entered) => ({ name: form.text('name'), provider: form.text('provider') });
  const tokensOf = (form: Entered) => readOnce('/access/enrollment-tokens', {}, personOf(form));
  return {
    label: 'Offboard…',
    permission: 'access:change',
    scope,
    danger: true,
    dialog: {
      title: 'Offboard a user',
      submit: 'Offboard',
      text: 'This ends the user’s sessions, API tokens, enrollment tokens, approvals and own role bindings. To prevent a new sign-in, also disable the user at the identity provider.',
      fields: () => [
        {
          name: 'name',
          label: 'Name',
          hint: 'The name in role bindings, such as ann@example.com, or a subject ID, such as sub:1234.',
          required: true,
        },
        providerField(scope.org_id ?? undefined),
        REASON,
      ],
      warnings: async (form) =>
        (await tokensOf(form)).map(
          ({ label, app_id }) => `The enrollment token “${label}” of ${app_id} will be revoked.`,
        ),
      command: (form) =>
        commandLine('offboard', [form.text('name')], {
          provider: form.text('provider'),
          ...reasonOption(form),
        }),
    },
    async run(form) {
      const body = personOf(form);
      const options = { body, reason: form.text('reason') };
      const { sessions, api_tokens, approvals, role_bindings } = await send(
        'post',
        '/access/offboardings',
        {},
        options,
      );
      const pending =
        role_bindings == null
          ? ' Their enrollment tokens and role bindings remain, because the cluster’s upgrade isn’t finished. Revoke them yourself.'
          : '';
      return {
        message: `Offboarded ${body.name}. Sessions: ${sessions}, API tokens: ${api_tokens}, approvals: ${approvals}.${pending}`,
      };
    },
  };
}

export function issueScimToken({ org_id, provider }: Provider, replaces: boolean): Act {
  return {
    label: replaces ? 'Replace SCIM token…' : 'Enable SCIM…',
    permission: 'idp:change',
    scope: { org_id },
    dialog: {
      title: `SCIM token for ${provider}`,
      submit: 'Issue',
      text: replaces
        ? 'The current token stops working immediately.'
        : 'With this token, the provider can deactivate its users and change their groups.',
      values: { valid_for_ms: '365 d' },
      fields: [{ name: 'valid_for_ms', label: 'Valid for', hint: 'At most 365 d.' }],
      command: (form) =>
        commandLine('scim enable', [provider], { 'valid-for': periodOption(form.text('valid_for_ms')) }),
    },
    async run(form) {
      const body = { valid_for_ms: form.milliseconds('valid_for_ms') };
      const { secret } = await send('post', '/access/scim/{provider}', { provider }, { body });
      if (!secret) throw new Error('The token was issued, but lost in transit. Issue another one.');
      return {
        secret: {
          title: `SCIM token for ${provider}`,
          text: 'This secret is shown only once.',
          value: secret,
          file: 'scim.token',
        },
      };
    },
  };
}

export function disableScim({ org_id, provider }: Provider): Act {
  return {
    label: 'Disable SCIM…',
    permission: 'idp:change',
    scope: { org_id },
    danger: true,
    dialog: {
      title: `Disable SCIM for ${provider}`,
      submit: 'Disable',
      text: 'This deletes the token and all provisioned users and groups. Everyone must sign in again, and the provider’s claims then decide alone.',
      fields: [REASON],
      command: (form) => commandLine('scim disable', [provider], reasonOption(form)),
    },
    async run(form) {
      await send('delete', '/access/scim/{provider}', { provider }, { reason: form.text('reason') });
      return { message: 'SCIM disabled.' };
    },
  };
}

export function editScimTrust({ org_id, provider }: Provider, trust: Schemas['ScimTrust']): Act {
  return {
    label: 'Edit trust…',
    permission: 'idp:change',
    scope: { org_id },
    dialog: {
      title: `Trust in the directory of ${provider}`,
      submit: 'Save',
      values: { trust_ms: `${trust.trust_ms / DAY_MS} d`, exempt: trust.exempt.join('\n') },
      fields: [
        { name: 'trust_ms', label: 'Trusted without a request for', hint: 'At most 365 d.' },
        {
          name: 'exempt',
          label: 'Exempt subjects',
          kind: 'lines',
          hint: 'One per line. They can sign in without a SCIM user, so SCIM can’t end their access.',
        },
      ],
    },
    async run(form) {
      const body = { trust_ms: form.milliseconds('trust_ms'), exempt: form.list('exempt', /\n/) };
      await send('patch', '/access/scim/{provider}/trust', { provider }, { body });
      return { message: 'Saved.' };
    },
  };
}
