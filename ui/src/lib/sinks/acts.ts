import { to } from '#lib/address.ts';
import { readOnce, send } from '#lib/api/client.ts';
import type { InOrganization, Schemas } from '#lib/api/routes.ts';
import type { Act, Finding } from '#lib/forms/acts.svelte.ts';
import { DRY_RUN, effectsOf } from '#lib/forms/effects.ts';
import {
  type Choice,
  Entered,
  type FieldSpec,
  REASON,
  type Values,
  reasonOption,
  toValues,
} from '#lib/forms/fields.ts';
import { changedFields } from '#lib/forms/merge.ts';
import { backfillSink } from '#lib/sinks/coverage.ts';
import { KEEPS_CREDENTIALS, REMOVE_CREDENTIALS_FIELD, keptCredentials } from '#lib/sinks/credentials.ts';
import {
  HASH_KEY_FIELD,
  KIND_FIELD,
  credentialFields,
  credentialsOf,
  destinationOf,
  destinationValues,
  settingFields,
  signingSecret,
} from '#lib/sinks/destination.ts';
import { COMMON_OPTIONS, optionFields, optionValues, optionsOf } from '#lib/sinks/options.ts';
import { type Sink, sinkName } from '#lib/sinks/states.ts';
import { commandLine } from '#lib/text/shell.ts';
import { fromTimeInput, isoTime, zoneName } from '#lib/text/time.ts';
import { amount } from '#lib/text/units.ts';

const ROUTE = '/orgs/{org_id}/sinks/{sink_id}';
const NAME: FieldSpec = { name: 'name', label: 'Name', half: true };
const START: FieldSpec = {
  name: 'start',
  label: 'Start from',
  choices: [
    ['snapshot', 'a snapshot of every document, then changes'],
    ['now', 'new changes only'],
    ['earliest', 'the oldest event in the journal'],
  ],
};

export const DELIVERY_FIELDS: FieldSpec[] = [
  {
    name: 'payload',
    label: 'Payload',
    choices: [
      ['state', 'state: the whole document (recommended)'],
      ['patches', 'patches: only what changed'],
    ],
  },
  {
    name: 'app_ids',
    label: 'Formations',
    placeholder: 'all',
    hint: 'Comma-separated.',
    half: true,
  },
  { name: 'collections', label: 'Collections', placeholder: 'all', half: true },
  { name: 'key_prefixes', label: 'Key prefixes', placeholder: 'all', half: true, advanced: true },
  {
    name: 'kinds',
    label: 'Event kinds',
    placeholder: 'change, snapshot, tombstone',
    half: true,
    advanced: true,
  },
  {
    name: 'order',
    label: 'Ordering',
    choices: [
      ['strict', 'strict: block on a rejected event'],
      ['relaxed', 'relaxed: continue past a rejected event'],
    ],
    half: true,
    advanced: true,
  },
  { name: 'attempts_max', label: 'Attempts before dead-lettering', half: true, advanced: true },
  {
    name: 'drop',
    label: 'Dropped fields',
    placeholder: 'none',
    hint: 'Comma-separated paths, such as owner.email.',
    half: true,
    advanced: true,
  },
  { name: 'hash', label: 'Hashed fields', placeholder: 'none', half: true, advanced: true },
  {
    name: 'accept_similar_fields',
    label: 'Deliver fields that only resemble these',
    kind: 'check',
    advanced: true,
  },
  { name: 'unwrap_value', label: "Unwrap the JSON in peat-node's documents", kind: 'check', advanced: true },
  { name: 'device_time', label: "Add the device's time to events", kind: 'check', advanced: true },
  ...COMMON_OPTIONS,
];

/** Returns the fields of a kind's settings and options. */
export function destinationFields(kind: string): FieldSpec[] {
  return kind === 'S3'
    ? [...optionFields(kind), ...settingFields(kind)]
    : [...settingFields(kind), ...optionFields(kind)];
}

export function sinkValues(sink: Sink): Values {
  const { name, order, attempts_max, unwrap_value, payload = 'patches', redact, filter, sink_type } = sink;
  const destination = destinationValues(sink_type, sink.options);
  return {
    ...toValues({
      name,
      order,
      attempts_max,
      unwrap_value,
      device_time: sink.device_time ?? false,
      payload,
      drop: redact?.drop,
      hash: redact?.hash,
      ...filter,
    }),
    ...destination,
    ...optionValues(destination.kind, sink.options),
  };
}

function bodyOf(form: Entered, stored?: Sink) {
  return {
    name: form.optional('name'),
    sink_type: destinationOf(form, stored?.sink_type),
    credentials: credentialsOf(form),
    order: form.optional<Sink['order']>('order'),
    attempts_max: form.integer('attempts_max'),
    // Omitted if it is the default, which a cluster in the middle of an upgrade can't store.
    unwrap_value: form.flag('unwrap_value') ? undefined : false,
    device_time: form.flag('device_time') ? undefined : false,
    payload: form.optional<Sink['payload']>('payload'),
    redact: { drop: form.list('drop'), hash: form.list('hash') },
    accept_similar_fields: form.flag('accept_similar_fields') || undefined,
    options: optionsOf(form, stored?.options),
    filter: {
      ...stored?.filter,
      app_ids: form.list('app_ids'),
      collections: form.list('collections'),
      key_prefixes: form.list('key_prefixes'),
      kinds: form.list<Schemas['EventKindView']>('kinds'),
    },
  };
}

const TEMPORARY_SECRET =
  "(It was signed with a temporary secret. To test a receiver's check of signatures, enter a signing secret first.)";

function findingOf({ delivered, answer, duration_ms }: Schemas['AttemptView']): Finding {
  return {
    ok: delivered,
    text: `${delivered ? 'Test event delivered in' : 'Test failed after'} ${amount(duration_ms)} ms: ${answer}`,
  };
}

export function createSink({ org_id }: InOrganization, values: Values = {}): Act {
  return {
    label: 'New sink',
    permission: 'sink:create',
    scope: { org_id },
    dialog: {
      title: `New sink in ${org_id}`,
      submit: 'Create',
      values: {
        kind: 'Webhook',
        'S3/name': 'events',
        payload: 'state',
        unwrap_value: 'true',
        device_time: 'true',
        ...values,
      },
      fields: (form) => [
        NAME,
        KIND_FIELD,
        ...destinationFields(form.text('kind')),
        ...credentialFields(form.text('kind')),
        ...DELIVERY_FIELDS,
        HASH_KEY_FIELD,
        START,
      ],
      trial: {
        label: 'Send a test',
        async run(form) {
          const { ok, text } = findingOf(
            await send('post', '/orgs/{org_id}/sinks/test', { org_id }, { body: bodyOf(form) }),
          );
          const isTemporary = form.text('kind') === 'Webhook' && !form.text('signing_secret');
          return { ok, text: isTemporary ? `${text} ${TEMPORARY_SECRET}` : text };
        },
      },
    },
    async run(form) {
      const { sink_id, signing_secret } = await send(
        'post',
        '/orgs/{org_id}/sinks',
        { org_id },
        { body: { ...bodyOf(form), start: form.text<Schemas['Start']>('start') } },
      );
      const lost = form.text('kind') === 'Webhook' && !form.text('signing_secret') && !signing_secret;
      return {
        address: to`/orgs/${org_id}/sinks/${sink_id}`,
        secret: signingSecret(signing_secret),
        message: lost
          ? 'The sink was created, but its signing secret was lost in transit. Edit the sink to set a new one.'
          : undefined,
      };
    },
  };
}

/** Like `createSink`, with defaults that need no other server. */
export function createFirstSink(organization: InOrganization): Act {
  return createSink(organization, { kind: 'File', 'File/name': 'events' });
}

export function changeSink(sink: Sink): Act {
  const values = sinkValues(sink);
  const patchOf = (form: Entered) => ({
    ...bodyOf(form, sink),
    name: form.text('name'),
    attempts_max: form.integer('attempts_max') ?? 0,
    unwrap_value: form.flag('unwrap_value'),
    device_time: form.flag('device_time'),
  });
  const preview = (form: Entered, base: Entered) =>
    send('post', '/orgs/{org_id}/sinks/{sink_id}/preview', sink, {
      body: { ...changedFields(patchOf, form, base), credentials: undefined },
    });
  const credentials = credentialFields(values.kind);
  return {
    label: 'Edit…',
    permission: 'sink:update',
    scope: sink,
    dialog: {
      title: 'Edit the sink',
      submit: 'Save',
      values,
      changedBy: sink.changed_by,
      text: credentials.length ? KEEPS_CREDENTIALS : undefined,
      fields: [
        NAME,
        ...destinationFields(values.kind),
        ...credentials,
        ...(credentials.length ? [REMOVE_CREDENTIALS_FIELD] : []),
        ...DELIVERY_FIELDS,
        HASH_KEY_FIELD,
      ],
      warnings: async (form, base) => (await preview(form, base)).warnings.map((one) => `This ${one}.`),
    },
    async run(form, base) {
      const { backfill_reason } = await preview(form, base);
      const body: Schemas['SinkPatch'] = changedFields(patchOf, form, base);
      if (body.credentials || form.flag(REMOVE_CREDENTIALS_FIELD.name)) {
        const names = await readOnce('/orgs/{org_id}/sinks/{sink_id}/credentials', sink);
        body.keep_credentials = keptCredentials(form, names);
      }
      await send('patch', ROUTE, sink, { body, revision: sink.revision });
      return { message: 'Saved.', next: backfill_reason ? backfillSink(sink, backfill_reason) : undefined };
    },
  };
}

export function toggleSink(sink: Sink): Act {
  return {
    label: sink.enabled ? 'Pause' : 'Resume',
    permission: 'sink:update',
    scope: sink,
    async run() {
      const changed = await send(
        'post',
        sink.enabled ? '/orgs/{org_id}/sinks/{sink_id}/pause' : '/orgs/{org_id}/sinks/{sink_id}/resume',
        sink,
      );
      return {
        message: `${changed.enabled ? 'Resumed' : 'Paused'} ${sinkName(sink)}.`,
        undo: toggleSink(changed),
      };
    },
  };
}

export function testSink(sink: Sink): Act {
  return {
    label: 'Send a test',
    permission: 'sink:update',
    scope: sink,
    async run() {
      const { ok, text } = findingOf(await send('post', '/orgs/{org_id}/sinks/{sink_id}/test', sink));
      if (!ok) throw new Error(text);
      return { message: text };
    },
  };
}

const SEEK = '/orgs/{org_id}/sinks/{sink_id}/seek';

function seekBody(form: Entered): Schemas['SeekBody'] {
  const choice = form.text<'beginning' | 'end' | 'snapshot' | 'time' | 'sequence'>('to');
  if (choice === 'time') return { to: { time_ms: form.time('time') ?? 0 } };
  return { to: choice === 'sequence' ? { sequence: form.integer('sequence') ?? 0 } : choice };
}

export function seekSink(sink: Sink): Act {
  const choices: Choice[] = [
    ['beginning', 'the oldest event in the journal'],
    ['snapshot', 'a snapshot of every document'],
    ['time', 'a point in time'],
    ['sequence', 'a sequence number'],
    ['end', 'the end, skipping pending events'],
  ];
  const positions: FieldSpec[] = [
    { name: 'time', label: `Time (${zoneName()})`, kind: 'time', required: true },
    { name: 'sequence', label: 'Sequence', required: true },
  ];
  const option = (form: Entered) =>
    form.text('to') === 'time'
      ? { time: isoTime(fromTimeInput(form.text('time'))) }
      : form.text('to') === 'sequence'
        ? { sequence: form.text('sequence') }
        : { to: form.text('to') };
  return {
    label: 'Seek…',
    permission: 'sink:update',
    scope: sink,
    dialog: {
      title: `Seek ${sinkName(sink)}`,
      submit: 'Seek',
      text: 'Seeking backward redelivers events. Seeking forward skips them.',
      fields: (form) => [
        { name: 'to', label: 'Resume from', choices },
        ...positions.filter(({ name }) => name === form.text('to')),
      ],
      effects: (form) => effectsOf(send('post', SEEK, sink, { ...DRY_RUN, body: seekBody(form) })),
      command: (form) => commandLine('sink seek', [sink.sink_id], { org: sink.org_id, ...option(form) }),
    },
    async run(form) {
      await send('post', SEEK, sink, { body: seekBody(form), revision: sink.revision });
      return { message: 'The sink continues from the new position.' };
    },
  };
}

export function deleteSink(sink: Sink): Act {
  return {
    label: 'Delete…',
    permission: 'sink:delete',
    scope: sink,
    danger: true,
    dialog: {
      title: `Delete ${sinkName(sink)}`,
      submit: 'Delete',
      typed: sinkName(sink),
      fields: [REASON],
      preview: () => effectsOf(send('delete', ROUTE, sink, DRY_RUN)),
      command: (form) =>
        commandLine('sink delete', [sink.sink_id], { org: sink.org_id, ...reasonOption(form) }),
    },
    async run(form) {
      await send('delete', ROUTE, sink, { revision: sink.revision, reason: form.text('reason') });
      return { message: `Deleted ${sinkName(sink)}.`, address: to`/orgs/${sink.org_id}/sinks` };
    },
  };
}
