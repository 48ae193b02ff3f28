// Form fields for a destination, shared by sinks and audit log forwarding.

import type { Schemas } from '#lib/api/routes.ts';
import type { ShownOnce } from '#lib/forms/acts.svelte.ts';
import { Entered, type FieldSpec, type Values, toValues } from '#lib/forms/fields.ts';
import { BYTE_UNITS, TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

type SinkType = Schemas['SinkType'];
export type Setting = FieldSpec & { unit?: 'integer' | 'bytes' | 'milliseconds' };

/** What the gateway uses for a setting that is omitted. */
const DEFAULTS: Record<string, string | undefined> = {
  'Webhook/format': 'plain',
  'Webhook/batch_max': 'no batching',
  'Kafka/brokers': "the gateway's own",
  'Kafka/sasl': 'none',
  'Kafka/compression': 'lz4',
  'Kafka/envelope': 'plain',
  'Nats/url': "the gateway's own",
  'Redis/maxlen': 'no limit',
  'Postgres/schema': 'peat',
  'Mqtt/topic': 'peat/{org_id}/{app_id}/{collection}/{document_id}',
  'File/rotate_bytes': '256 MiB',
  'File/rotate_ms': 'no limit',
  'S3/rotate_ms': '5 s',
  'S3/rotate_bytes': '64 MiB',
  attempts_max: '16, if other events are delivered',
};

/** Returns the value that applies if a field is empty, given the other fields. */
export function defaultSetting(name: string, values: Values): string | undefined {
  if (name === 'Webhook/requests_max') return values['Webhook/batch_max'] ? '4' : '16';
  return DEFAULTS[name];
}

const CREDENTIALS = {
  bearer_token: { label: 'Bearer token' },
  headers: { label: 'Headers', kind: 'lines', hint: 'One “name: value” pair per line.' },
  signing_secret: { label: 'Signing secret', hint: 'Leave empty to generate one or keep the current one.' },
  previous_signing_secret: {
    label: 'Previous signing secret',
    hint: 'Also signs requests while receivers switch to the new secret.',
  },
  user: { label: 'User', secret: false, half: true, advanced: false },
  password: { label: 'Password', half: true, advanced: false },
  token: {
    label: 'Token',
    hint: "A NATS token, or the password of Redis sentinels if it isn't the primary's.",
  },
  creds: { label: 'Contents of a .creds file', kind: 'lines' },
  ca: { label: 'Server CA certificate (PEM)', kind: 'lines' },
  client_certificate: { label: 'Client certificate (PEM)', kind: 'lines' },
  client_key: { label: 'Client key (PEM)', kind: 'lines' },
  hash_key: {
    label: 'Hash key',
    hint: 'Sinks with the same key produce the same hashes. Leave empty to generate one or keep the current one.',
  },
} satisfies Record<keyof Schemas['Credentials'], Omit<FieldSpec, 'name'>>;

const TLS = ['ca', 'client_certificate', 'client_key'] as const;
const url = (placeholder: string, required = true): Setting => ({
  name: 'url',
  label: 'URL',
  placeholder,
  required,
});
const limit = (name: string, label: string, unit: Setting['unit'] = 'integer'): Setting => ({
  name,
  label,
  unit,
  advanced: true,
  half: true,
});

const KINDS: Record<string, { settings: Setting[]; credentials: (keyof typeof CREDENTIALS)[] } | undefined> =
  {
    Webhook: {
      settings: [
        url('https://'),
        {
          name: 'format',
          label: 'Format',
          advanced: true,
          choices: [['', 'default (plain)'], 'plain', 'cloudevents', 'cloudevents_binary'],
        },
        limit('batch_max', 'Max events per batch'),
        limit('requests_max', 'Max in-flight requests'),
      ],
      credentials: [
        'user',
        'password',
        'bearer_token',
        'headers',
        'signing_secret',
        'previous_signing_secret',
        ...TLS,
      ],
    },
    Kafka: {
      settings: [
        {
          name: 'brokers',
          label: 'Brokers',
          placeholder: 'host:9092',
          hint: 'Comma-separated.',
          half: true,
        },
        {
          name: 'topic',
          label: 'Topic',
          hint: 'Include {app_id} or {collection} for several topics.',
          half: true,
          required: true,
        },
        { name: 'tls', label: 'Connect with TLS', kind: 'check' },
        { name: 'sasl', label: 'SASL', choices: [['', 'none'], 'PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] },
        {
          name: 'compression',
          label: 'Compression',
          choices: [['', 'default (lz4)'], 'none', 'gzip', 'snappy', 'lz4'],
          advanced: true,
          half: true,
        },
        {
          name: 'envelope',
          label: 'Envelope',
          choices: [['', 'default (plain)'], 'plain', 'debezium'],
          advanced: true,
          half: true,
        },
      ],
      credentials: ['user', 'password', ...TLS],
    },
    Nats: {
      settings: [
        url('nats://host:4222', false),
        {
          name: 'subject_prefix',
          label: 'Subject prefix',
          hint: 'Subjects are organization.prefix.formation.document.',
          required: true,
        },
        { name: 'cloudevents', label: 'Send CloudEvents headers', kind: 'check', advanced: true },
      ],
      credentials: ['user', 'password', 'token', 'creds', ...TLS],
    },
    Redis: {
      settings: [
        { ...url('redis://host:6379'), hint: 'For Sentinel: redis+sentinel://host:26379,host:26379/name.' },
        { name: 'stream', label: 'Stream', required: true },
        { name: 'cluster', label: 'Redis Cluster', kind: 'check' },
        limit('maxlen', 'Max stream length (approximate)'),
      ],
      credentials: ['user', 'password', 'token', ...TLS],
    },
    Postgres: {
      settings: [
        { ...url('postgres://user@host/database'), hint: 'A URL or key=value pairs, as psql accepts them.' },
        {
          name: 'schema',
          label: 'Schema',
          placeholder: 'peat',
          hint: "The schema and its tables are created if they don't exist.",
        },
      ],
      credentials: ['user', 'password', ...TLS],
    },
    Mqtt: {
      settings: [
        { ...url('mqtts://host:8883'), hint: 'An MQTT 5 broker. Use mqtt:// without TLS.' },
        { name: 'topic', label: 'Topic', hint: 'Must include {app_id} and {document_id}.' },
        {
          name: 'retain',
          label: "Retain each document's current state",
          hint: 'A deletion clears it. Requires the payload “state”.',
          kind: 'check',
        },
      ],
      credentials: ['user', 'password', ...TLS],
    },
    File: {
      settings: [
        { name: 'name', label: 'Directory', hint: 'A subdirectory of PEAT_FILE_SINK_DIR.', required: true },
        limit('rotate_bytes', 'Rotate at size', 'bytes'),
        limit('rotate_ms', 'Rotate at age', 'milliseconds'),
      ],
      credentials: [],
    },
    // In the API, this is a file sink with a bucket in its options.
    S3: {
      settings: [
        {
          name: 'name',
          label: 'Folder',
          hint: "Below the prefix and the organization's folder.",
          required: true,
        },
        limit('rotate_ms', 'Upload interval', 'milliseconds'),
        limit('rotate_bytes', 'Upload at size', 'bytes'),
      ],
      credentials: ['user', 'password', 'token', 'ca'],
    },
  };

const kindLabel = (kind: string): string => kind.replace('Nats', 'NATS').replace('Mqtt', 'MQTT');

export const KIND_FIELD: FieldSpec = {
  name: 'kind',
  label: 'Kind',
  half: true,
  choices: Object.keys(KINDS).map((kind) => [kind, kindLabel(kind)]),
};

/** Audit log forwarding has no options, and therefore no bucket. */
export const FORWARDING_KIND_FIELD: FieldSpec = {
  ...KIND_FIELD,
  choices: KIND_FIELD.choices?.filter(([kind]) => kind !== 'S3'),
};

const S3_LABELS: Record<string, Partial<FieldSpec> | undefined> = {
  user: { label: 'Access key ID' },
  password: { label: 'Secret access key' },
  token: { label: 'Session token', hint: undefined },
};

function unpack(type: SinkType): [string, Record<string, unknown>] {
  return Object.entries(type)[0];
}

export function destinationSummary(type: SinkType, options?: Schemas['SinkOptions'] | null): string {
  const [kind, { url, brokers, topic, subject_prefix, stream, name }] = unpack(type);
  if (options?.s3) return `S3 · ${options.s3.url} · ${name}`;
  return [kindLabel(kind), url, brokers, topic, subject_prefix, stream, name].filter(Boolean).join(' · ');
}

/** A setting's field is named `Kind/setting`, to match the JSON pointers in validation errors. */
export function settingFields(kind: string): Setting[] {
  return KINDS[kind]?.settings.map((setting) => ({ ...setting, name: `${kind}/${setting.name}` })) ?? [];
}

export function credentialFields(kind: string): FieldSpec[] {
  const fields = KINDS[kind]?.credentials.map(credentialField) ?? [];
  if (kind === 'S3') return fields.map((field) => ({ ...field, ...S3_LABELS[field.name] }));
  if (kind !== 'Webhook') return fields;
  // Few webhooks need a login, unlike the other kinds.
  return fields.map((field) => ({
    ...field,
    advanced: true,
    hint: field.name === 'user' ? 'For Basic authentication.' : field.hint,
  }));
}

function credentialField(name: keyof typeof CREDENTIALS): FieldSpec {
  return { name, secret: true, advanced: true, ...CREDENTIALS[name] };
}

/** The credential that every kind of sink accepts, but audit log forwarding doesn't. */
export const HASH_KEY_FIELD = credentialField('hash_key');

/** Returns a stored value as its field shows it. */
export function formatSetting({ unit }: Setting, value: unknown): unknown {
  return unit && unit !== 'integer'
    ? exactQuantity(value as number, unit === 'bytes' ? BYTE_UNITS : TIME_UNITS)
    : value;
}

export function destinationValues(type: SinkType, options?: Schemas['SinkOptions'] | null): Values {
  const [storedKind, stored] = unpack(type);
  const kind = options?.s3 ? 'S3' : storedKind;
  const settings = KINDS[kind]?.settings.map((setting) => [
    `${kind}/${setting.name}`,
    formatSetting(setting, stored[setting.name]),
  ]);
  return toValues({ kind, ...Object.fromEntries(settings ?? []) });
}

/** Reads the destination. Stored settings that this UI does not know are kept. */
export function destinationOf(form: Entered, stored?: SinkType): SinkType {
  const kind = form.text('kind');
  const settings = settingFields(kind).map((field) => [
    field.name.slice(kind.length + 1),
    form[field.unit ?? (field.kind === 'check' ? 'flag' : 'optional')](field.name),
  ]);
  const merged = { ...(stored && unpack(stored)[1]), ...Object.fromEntries(settings) };
  // An explicit `false` allows a password in plaintext, which a box that was left empty doesn't ask for.
  if (merged.tls === false && (stored && unpack(stored)[1].tls) !== false) merged.tls = undefined;
  return { [kind === 'S3' ? 'File' : kind]: merged } as SinkType;
}

export function credentialsOf(form: Entered): Schemas['Credentials'] | undefined {
  // Don't trim passwords: leading and trailing spaces may be significant.
  const given = [...credentialFields(form.text('kind')), HASH_KEY_FIELD]
    .filter(({ name }) => form.text(name))
    .map(({ name }) => [
      name,
      name === 'headers' ? form.pairs(name) : name === 'password' ? form.values[name] : form.text(name),
    ]);
  return given.length ? Object.fromEntries(given) : undefined;
}

export function signingSecret(value?: string | null): ShownOnce | undefined {
  return value
    ? {
        title: 'Signing secret',
        text: 'The receiver uses this secret to verify each request. It is shown only once.',
        value,
        file: 'webhook.secret',
      }
    : undefined;
}
