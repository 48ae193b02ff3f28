// Identity providers of an organization, or of the platform if no organization is given.

import { send } from '#lib/api/client.ts';
import type { BodyOf, RowOf } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { Entered, type FieldSpec, REASON, type Values, reasonOption, toValues } from '#lib/forms/fields.ts';
import { changedFields } from '#lib/forms/merge.ts';
import { asSentence } from '#lib/text/names.ts';
import { commandLine } from '#lib/text/shell.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

type Provider = RowOf<'/access/idps'>;
type Setting = FieldSpec & { reader?: 'list' | 'integer' | 'pairs' | 'milliseconds' | 'seconds' | 'flag' };

const rare = (name: string, label: string, rest: Partial<Setting> = {}): Setting => ({
  name,
  label,
  advanced: true,
  half: !rest.kind,
  ...rest,
});

export const PROVIDER_KINDS: Record<string, string> = {
  oidc: 'OpenID Connect',
  saml: 'SAML',
  certificate: 'Client certificates',
};

const COMMON: Setting[] = [
  { name: 'display_name', label: 'Name on the sign-in page', half: true },
  {
    name: 'used_for',
    label: 'Used for',
    choices: ['people', 'devices', ['people, devices', 'people and devices']],
    reader: 'list',
    half: true,
  },
];

const SETTINGS: Record<string, Setting[] | undefined> = {
  oidc: [
    { name: 'issuer_url', label: 'Issuer URL', required: true },
    { name: 'client_id', label: 'Client ID', required: true, half: true },
    { name: 'client_secret', label: 'Client secret', secret: true, half: true },
    rare('client_auth', 'Client authentication', {
      choices: [['', 'automatic'], 'client_secret_basic', 'client_secret_post', 'private_key_jwt'],
    }),
    rare('audiences', 'Audiences', { reader: 'list' }),
    rare('scopes', 'Scopes', { reader: 'list' }),
    rare('name_claim', 'Name claim'),
    rare('groups_claim', 'Groups claim'),
    rare('subject_claim', 'Subject claim', { placeholder: 'sub' }),
    rare('acr_values', 'Required acr values', { reader: 'list', hint: 'Any one of them is enough.' }),
    rare('amr_values', 'Required amr values', { reader: 'list', hint: 'Such as mfa.' }),
    rare('max_age_s', 'Maximum authentication age (seconds)', { reader: 'seconds' }),
    rare('provider_logout', 'Also sign out of the provider', { kind: 'check', reader: 'flag' }),
    rare('clock_skew_s', 'Clock skew (seconds)', { reader: 'seconds' }),
    rare('ca_pem', 'Provider CA certificate (PEM)', { kind: 'lines' }),
  ],
  saml: [
    {
      name: 'metadata_url',
      label: 'Provider metadata URL',
      hint: 'Refetched regularly, so that the provider can replace its keys. Or paste the metadata below.',
    },
    {
      name: 'metadata_xml',
      label: 'Provider metadata (XML)',
      kind: 'lines',
      placeholder: '<EntityDescriptor …',
      hint: "The gateway's own metadata URL is shown once the provider is created.",
    },
    rare('entity_id', 'Gateway entity ID', { placeholder: 'its metadata URL', half: false }),
    rare('name_attribute', 'Name attribute', { placeholder: 'NameID' }),
    rare('groups_attribute', 'Groups attribute', { placeholder: 'groups' }),
    rare('subject_attribute', 'Subject attribute', { placeholder: 'NameID', hint: 'A permanent user ID.' }),
    rare('name_id_format', 'Requested NameID format', { placeholder: 'chosen by the provider', half: false }),
    rare('request_binding', 'Request binding', {
      choices: [
        ['', 'automatic'],
        ['redirect', 'HTTP-Redirect'],
        ['post', 'HTTP-POST'],
      ],
    }),
    rare('assertion_encryption', 'Assertion encryption', { choices: [['', 'off'], 'optional', 'required'] }),
    rare('key_names', 'Gateway keys', {
      reader: 'list',
      placeholder: 'default',
      hint: 'To rotate, add a second name, register its certificate, and remove the first.',
    }),
    rare('sign_requests', 'Sign requests', { kind: 'check', reader: 'flag' }),
    rare('ca_pem', 'Provider CA certificate (PEM)', { kind: 'lines' }),
  ],
  certificate: [
    {
      name: 'authorities_pem',
      label: 'Trusted CA certificates (PEM)',
      kind: 'lines',
      placeholder: '-----BEGIN CERTIFICATE-----',
      required: true,
    },
    {
      name: 'name_from',
      label: 'Name source',
      choices: [
        ['email', 'email address'],
        ['upn', 'user principal name'],
        ['common_name', 'common name'],
        ['edipi', 'EDIPI'],
        ['dns', 'DNS name'],
        ['uri', 'URI'],
        ['subject', 'full subject'],
      ],
      half: true,
    },
    {
      name: 'revocation',
      label: 'Revocation check',
      choices: ['required', ['best_effort', 'best effort'], 'off'],
      half: true,
    },
    rare('policies', 'Certificate policies', {
      reader: 'list',
      placeholder: 'any',
      hint: 'Comma-separated OIDs.',
    }),
    rare('purposes', 'Extended key usages', {
      reader: 'list',
      hint: 'In addition to client authentication.',
    }),
    rare('ocsp_url', 'OCSP responder'),
    rare('crl_urls', 'CRL URLs', { reader: 'list' }),
    rare('offline_grace_ms', 'Offline grace period', {
      reader: 'milliseconds',
      hint: 'A duration such as 12 h.',
    }),
    rare('intermediates_pem', 'Intermediate CA certificates (PEM)', { kind: 'lines' }),
    rare('ocsp_responders_pem', 'Locally trusted OCSP responders (PEM)', { kind: 'lines' }),
    rare('crls_pem', 'CRLs (PEM)', { kind: 'lines' }),
    rare('names', 'Names', { kind: 'lines', reader: 'pairs', hint: 'One “value: name” pair per line.' }),
  ],
};

const permission = 'idp:change';
const settingsOf = (kind: string) => [...COMMON, ...(SETTINGS[kind] ?? [])];

/** With `private_key_jwt`, the client secret is a key, which needs several lines. */
function fieldsOf(kind: string, form: Entered): Setting[] {
  return settingsOf(kind).map((field) =>
    field.name === 'client_secret' && form.text('client_auth') === 'private_key_jwt'
      ? { ...field, label: 'Private key and certificate (PEM)', kind: 'lines', half: false }
      : field,
  );
}

/** An empty field is omitted on create, and sent as null on update, which resets it. */
function bodyOf(kind: string, form: Entered, empty?: null) {
  return Object.fromEntries(
    settingsOf(kind).map(({ name, reader }) => [
      name,
      form.text(name) ? form[reader ?? 'text'](name) : empty,
    ]),
  );
}

function valuesOf(provider: Provider): Values {
  const values = settingsOf(provider.kind).map(({ name, reader }) => {
    const value = Reflect.get(provider, name);
    if (reader === 'pairs')
      return [
        name,
        Object.entries(value ?? {})
          .map((pair) => pair.join(': '))
          .join('\n'),
      ];
    return [name, reader === 'milliseconds' ? exactQuantity(value as number, TIME_UNITS) : value];
  });
  return toValues({ ...Object.fromEntries(values), used_for: provider.used_for.toSorted().reverse() });
}

/** Returns the name and certificate URL of each SAML key that the gateway has for a provider. */
export function certificateUrls(provider: Provider): [key: string, url: string][] {
  const setting = (name: string) => Reflect.get(provider, name);
  const url = provider.urls.metadata?.replace('/session/metadata/', '/session/certificate/');
  if (!url || !(setting('sign_requests') || setting('assertion_encryption'))) return [];
  return ((setting('key_names') ?? ['default']) as string[]).map((key) => [key, `${url}?key=${key}`]);
}

function patch({ org_id, idp_id, revision }: Provider, body: BodyOf<'/access/idps/{idp_id}', 'patch'>) {
  return org_id
    ? send('patch', '/orgs/{org_id}/idps/{idp_id}', { org_id, idp_id }, { body, revision })
    : send('patch', '/access/idps/{idp_id}', { idp_id }, { body, revision });
}

export function createProvider(org_id?: string): Act {
  return {
    label: 'New provider',
    permission,
    scope: { org_id },
    dialog: {
      title: 'New identity provider',
      submit: 'Create',
      values: { kind: 'oidc' },
      fields: (form) => [
        { name: 'idp_id', label: 'ID', required: true, half: true },
        { name: 'kind', label: 'Kind', choices: Object.entries(PROVIDER_KINDS), half: true },
        ...fieldsOf(form.text('kind'), form),
      ],
    },
    async run(form) {
      const body = {
        ...bodyOf(form.text('kind'), form),
        idp_id: form.text('idp_id'),
        kind: form.text('kind'),
      } as BodyOf<'/access/idps'>;
      const { idp_id } = await (org_id
        ? send('post', '/orgs/{org_id}/idps', { org_id }, { body })
        : send('post', '/access/idps', {}, { body }));
      return { address: `?open=${idp_id}` };
    },
  };
}

export function changeProvider(provider: Provider): Act {
  return {
    label: 'Edit…',
    permission,
    scope: provider,
    dialog: {
      title: `Edit ${provider.idp_id}`,
      submit: 'Save',
      values: valuesOf(provider),
      changedBy: provider.changed_by,
      fields: (form) => fieldsOf(provider.kind, form),
    },
    async run(form, base) {
      await patch(
        provider,
        changedFields((entered) => bodyOf(provider.kind, entered, null), form, base),
      );
      return { message: 'Saved.' };
    },
  };
}

export function toggleProvider(provider: Provider): Act {
  const label = provider.enabled ? 'Disable' : 'Enable';
  return {
    label: `${label}…`,
    permission,
    scope: provider,
    dialog: {
      title: `${label} ${provider.idp_id}`,
      submit: label,
      text: 'No one can sign in or enroll through a disabled provider, including you.',
      command: () =>
        commandLine('idp update', [provider.idp_id], {
          org: provider.org_id,
          enabled: String(!provider.enabled),
        }),
    },
    async run() {
      await patch(provider, { enabled: !provider.enabled });
    },
  };
}

export function checkProvider({ org_id, idp_id }: Provider): Act {
  return {
    label: 'Check',
    permission,
    scope: { org_id },
    async run() {
      const { ok, findings, warnings } = await (org_id
        ? send('post', '/orgs/{org_id}/idps/{idp_id}/check', { org_id, idp_id })
        : send('post', '/access/idps/{idp_id}/check', { idp_id }));
      const sentences = (texts: string[]) => texts.map(asSentence).join(' ');
      const decisive = findings.filter((finding) => finding.ok === ok).map(({ text }) => text);
      if (!ok) throw new Error(sentences(decisive));
      if (warnings) return { message: `Provider check passed with warnings. ${sentences(warnings)}` };
      return { message: `Provider check passed. ${sentences(decisive)}` };
    },
  };
}

export function deleteProvider({ org_id, idp_id, revision }: Provider): Act {
  return {
    label: 'Delete…',
    permission,
    scope: { org_id },
    danger: true,
    dialog: {
      title: `Delete ${idp_id}`,
      submit: 'Delete',
      text: 'No one will be able to sign in or enroll through this provider.',
      typed: idp_id,
      fields: [REASON],
      command: (form) => commandLine('idp delete', [idp_id], { org: org_id, ...reasonOption(form) }),
    },
    async run(form) {
      const options = { revision, reason: form.text('reason') };
      await (org_id
        ? send('delete', '/orgs/{org_id}/idps/{idp_id}', { org_id, idp_id }, options)
        : send('delete', '/access/idps/{idp_id}', { idp_id }, options));
      return { message: `Deleted ${idp_id}.` };
    },
  };
}
