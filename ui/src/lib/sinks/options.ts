// Form fields for a sink's options. A field is named like its path in them, to match validation errors.

import type { Schemas } from '#lib/api/routes.ts';
import { type Entered, type Values, toValues } from '#lib/forms/fields.ts';
import { type Setting, formatSetting } from '#lib/sinks/destination.ts';

type Options = Schemas['SinkOptions'];
type Option = Setting & { format?: 'list' | 'pairs' };

const check = (name: string, label: string, hint?: string): Option => ({
  name,
  label,
  hint,
  kind: 'check',
  advanced: true,
});
const text = (name: string, label: string, more: Partial<Option> = {}): Option => ({
  name,
  label,
  placeholder: 'none',
  half: true,
  advanced: true,
  ...more,
});

const NODE_IDENTITY = check(
  'aws_node_identity',
  'Use the AWS identity of the nodes',
  'Requires a platform administrator.',
);

const ROUTE = text('route', 'Route', {
  choices: [['', 'default'], 'proxy', 'direct'],
  hint: "By default, a new sink uses the nodes' proxy, if they have one.",
});
const PARTITION_BY = text('partition_by', 'Folders', {
  choices: [
    ['', 'default (collection and date)'],
    ['collection', 'collection and date'],
    ['date', 'date only'],
  ],
});

const OF_KIND: Record<string, Option[] | undefined> = {
  Kafka: [
    text('kafka/oauth_token_url', 'OAUTHBEARER token endpoint', {
      hint: 'The user and password are the client ID and secret.',
    }),
    text('kafka/oauth_scope', 'OAuth scope'),
    text('kafka/oauth_audience', 'OAuth audience'),
    ROUTE,
    text('kafka/oauth_extensions', 'SASL extensions', {
      kind: 'lines',
      format: 'pairs',
      half: false,
      hint: 'One “name: value” pair per line, such as Confluent Cloud’s logicalCluster.',
    }),
    text('kafka/msk_iam_region', 'Region for MSK IAM', {
      hint: 'The user and password are the access key ID and secret.',
    }),
    text('kafka/request_bytes_max', 'Max request size', { unit: 'bytes' }),
    NODE_IDENTITY,
    check('kafka/zstd', 'Compress with zstd'),
    check('kafka/omit_schema', "Omit Debezium's inline schema"),
    text('kafka/properties', 'Client properties', {
      kind: 'lines',
      format: 'pairs',
      half: false,
      hint: 'One “name: value” pair per line.',
    }),
  ],
  Nats: [
    text('nats/domain', 'JetStream domain'),
    text('nats/max_bytes', 'Max size of a new stream', { unit: 'bytes' }),
  ],
  Postgres: [
    {
      ...check(
        'devices',
        'Also keep a table of devices',
        'It has the labels and the state of each device, and links locations to them.',
      ),
      advanced: false,
    },
  ],
  File: [
    check('file/partitioned', 'Write compressed files in collection=…/date=…/ folders'),
    text('file/retention_ms', 'Delete files after', { unit: 'milliseconds', placeholder: 'never' }),
    PARTITION_BY,
  ],
  S3: [
    { name: 's3/url', label: 'Bucket', placeholder: 's3://bucket/prefix', required: true },
    text('s3/endpoint', 'Endpoint', { placeholder: 'Amazon S3', advanced: false }),
    text('s3/region', 'Region', { placeholder: 'us-east-1', advanced: false }),
    text('s3/sse', 'Server-side encryption', {
      choices: [['', "the bucket's default"], 'AES256', 'aws:kms', 'aws:kms:dsse'],
    }),
    text('s3/kms_key_id', 'KMS key'),
    PARTITION_BY,
    ROUTE,
    NODE_IDENTITY,
  ],
};

/** The options that every kind of sink has. */
export const COMMON_OPTIONS: Option[] = [
  text('keep_fields', 'Kept fields', {
    format: 'list',
    placeholder: 'all',
    half: false,
    hint: 'If set, events contain no others.',
  }),
  check('omit_before', 'Omit “before” from events'),
  check('confirm_repairs', 'Wait for confirmation before a repair'),
];

const PRESENCE = check(
  'presence',
  'Also deliver presence events',
  'Sent when a device connects, disconnects or goes silent. Not available with the Debezium envelope.',
);

export function optionFields(kind: string): Option[] {
  return [...(OF_KIND[kind] ?? []), ...(kind === 'Postgres' ? [] : [PRESENCE])];
}

export function optionValues(kind: string, options?: Options | null): Values {
  const values = [...optionFields(kind), ...COMMON_OPTIONS].map((field) => {
    const value = field.name
      .split('/')
      .reduce<unknown>((group, key) => (group as Values | undefined)?.[key], options);
    const pairs = () => Object.entries(value ?? {}).map((pair) => pair.join(': '));
    return [field.name, field.format === 'pairs' ? pairs().join('\n') : formatSetting(field, value)];
  });
  return toValues(Object.fromEntries(values));
}

/** Reads the options. Stored ones that this UI does not know are kept. */
export function optionsOf(form: Entered, stored?: Options | null): Options {
  const options: Record<string, unknown> = JSON.parse(JSON.stringify(stored ?? {}));
  for (const { name, kind, unit, format } of [...optionFields(form.text('kind')), ...COMMON_OPTIONS]) {
    const value = form.text(name)
      ? form[format ?? unit ?? (kind === 'check' ? 'flag' : 'text')](name)
      : undefined;
    const [first, second] = name.split('/');
    if (!second) options[first] = value;
    else if (value !== undefined || options[first])
      options[first] = { ...(options[first] as object), [second]: value };
  }
  return options as Options;
}
