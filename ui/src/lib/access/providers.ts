// Identity providers of an organization, or of the platform if no organization is given.

import { send } from '$lib/api/client';
import type { BodyOf, RowOf } from '$lib/api/routes';
import type { Act } from '$lib/forms/acts.svelte';
import { Entered, type FieldSpec, REASON, type Values, reasonOption, toValues } from '$lib/forms/fields';
import { changedFields } from '$lib/forms/merge';
import { asSentence } from '$lib/text/names';
import { commandLine } from '$lib/text/shell';
import { TIME_UNITS, exactQuantity } from '$lib/text/units';

type Provider = RowOf<'/access/idps'>;
type Setting = FieldSpec & { reader?: 'list' | 'integer' | 'pairs' | 'milliseconds' };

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
    choices: [['people, devices', 'people and devices'], 'people', 'devices'],
    reader: 'list',
    half: true,
  },
];

const SETTINGS: Record<string, Setting[] | undefined> = {
  oidc: [
    { name: 'issuer_url', label: 'Issuer URL', required: true },
    { name: 'client_id', label: 'Client ID', required: true, half: true },
    { name: 'client_secret', label: 'Client secret', secret: true, half: true },
    rare('audiences', 'Audiences', { reader: 'list' }),
    rare('scopes', 'Scopes', { reader: 'list' }),
    rare('name_claim', 'Name claim'),
    rare('groups_claim', 'Groups claim'),
    rare('clock_skew_s', 'Clock skew (seconds)', { reader: 'integer' }),
    rare('ca_pem', 'Provider CA certificate (PEM)', { kind: 'lines' }),
  ],
  saml: [
    {
      name: 'metadata_xml',
      label: 'Provider metadata (XML)',
      kind: 'lines',
      placeholder: '<EntityDescriptor …',
      hint: "The gateway's own metadata URL is shown once the provider is created.",
      required: true,
    },
    rare('entity_id', 'Gateway entity ID', { placeholder: 'its metadata URL', half: false }),
    rare('name_attribute', 'Name attribute', { placeholder: 'NameID' }),
    rare('groups_attribute', 'Groups attribute', { placeholder: 'groups' }),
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
    rare('crls_pem', 'CRLs (PEM)', { kind: 'lines' }),
    rare('names', 'Names', { kind: 'lines', reader: 'pairs', hint: 'One “value: name” pair per line.' }),
  ],
};

const permission = 'idp:change';
const settingsOf = (kind: string) => [...COMMON, ...(SETTINGS[kind] ?? [])];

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
        ...settingsOf(form.text('kind')),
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
      fields: settingsOf(provider.kind),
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
      const { ok, findings } = await (org_id
        ? send('post', '/orgs/{org_id}/idps/{idp_id}/check', { org_id, idp_id })
        : send('post', '/access/idps/{idp_id}/check', { idp_id }));
      const text = findings
        .filter((finding) => finding.ok === ok)
        .map((finding) => asSentence(finding.text))
        .join(' ');
      if (!ok) throw new Error(text);
      return { message: `Provider check passed. ${text}` };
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
