// Whether devices are in contact: how their states are described, and the actions that set what is expected of them.

import { read } from '#lib/api/cache.ts';
import { send } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import { type Tone, orUnknown } from '#lib/components/tone.ts';
import { formationPage } from '#lib/formations/acts.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { inWords, shortId, withMarks } from '#lib/text/names.ts';
import { spellOut } from '#lib/text/durations.ts';
import { commandLine, periodOption } from '#lib/text/shell.ts';
import { TIME_UNITS, amount, counted, exactQuantity, sumOf } from '#lib/text/units.ts';

export type Device = Schemas['DevicePresenceView'];
type Identity = Pick<Device, 'endpoint_id' | 'node_id'>;

export const STATES = [
  'connected',
  'disconnected',
  'silent',
  'retired',
  'never_seen',
  'not_enrolled',
] as const;
const PERMISSION = 'formation:update';

/** Returns the page of a device, by node ID or endpoint ID. */
export function devicePage(formation: InFormation, device: string): string {
  return `${formationPage(formation)}/devices/${encodeURIComponent(device)}`;
}

/** Returns what identifies a device in a URL. One that has yet to enroll has only its name. */
export function deviceId({ node_id, endpoint_id }: Identity): string {
  return endpoint_id || (node_id ?? '');
}

export function deviceName({ node_id, endpoint_id }: Identity): string {
  return node_id ?? shortId(endpoint_id);
}

export function isMuted({ muted_until }: { muted_until?: number | null }): boolean {
  return (muted_until ?? 0) > connection.now;
}

/** Returns the endpoint ID of a device's relay. That scans the documents' keys, so it is skipped if possible. */
export function readVia(formation: InFormation, { state, endpoint_id }: Device): string | undefined {
  if (state === 'connected' || state === 'retired' || !endpoint_id) return undefined;
  const relays = read('/orgs/{org_id}/formations/{app_id}/relays', formation).data;
  return relays?.find((relay) => relay.endpoint_id === endpoint_id)?.via;
}

/** Returns the label of a device's state, which is the same on every page. */
export function presenceState(device: Pick<Device, 'state' | 'reason' | 'muted_until'>): {
  tone: Tone;
  text: string;
} {
  if (device.reason === 'relayed') return orUnknown({ tone: 'well', text: 'relayed' });
  if (device.reason === 'awaiting_reconnect') return { tone: 'off', text: 'awaiting reconnect' };
  if (device.state === 'silent')
    return isMuted(device) ? { tone: 'off', text: 'silent, muted' } : { tone: 'warn', text: 'silent' };
  return orUnknown({ tone: device.state === 'connected' ? 'well' : 'off', text: inWords(device.state) });
}

/** Returns the reason for a state, unless its label already has it. */
export function presenceReason({ reason }: Pick<Device, 'reason'>): string {
  return reason && !['relayed', 'awaiting_reconnect'].includes(reason) ? inWords(reason) : '';
}

/** Counts the devices, such as `12 devices, 9 connected, 1 silent`. The rest are relayed or disconnected. */
export function presenceSummary(presence: Schemas['FormationPresence']): string {
  const states = [...STATES, 'muted' as const].filter((state) => presence[state]);
  const total = counted(
    sumOf(states, (state) => presence[state] ?? 0),
    'device',
  );
  if (connection.uncertain) return total;
  return [
    total,
    ...states
      .filter((state) => state !== 'disconnected')
      .map((state) => `${amount(presence[state] ?? 0)} ${inWords(state)}`),
  ].join(', ');
}

/** Without a device, changes the formation. */
export function update(
  formation: InFormation,
  device: Identity | undefined,
  body: Schemas['PresenceUpdate'],
) {
  return device
    ? send(
        'patch',
        '/orgs/{org_id}/formations/{app_id}/devices/{device}',
        { ...formation, device: deviceId(device) },
        { body },
      )
    : send('patch', '/orgs/{org_id}/formations/{app_id}/presence', formation, { body });
}

function subject(formation: InFormation, device?: Identity): string {
  return device ? withMarks(deviceName(device)) : `all devices of ${formation.app_id}`;
}

function selection({ org_id }: InFormation, device?: Identity) {
  return { org: org_id, device: device && (device.node_id ?? device.endpoint_id) };
}

export function expectFormation(formation: InFormation, stored: Schemas['FormationPresence']): Act {
  return {
    label: 'Set interval…',
    permission: PERMISSION,
    scope: formation,
    dialog: {
      title: `Expected contact in ${formation.app_id}`,
      submit: 'Save',
      values: {
        interval_ms: exactQuantity(stored.interval_ms, TIME_UNITS),
        heartbeat_collection: stored.heartbeat_collection ?? '',
      },
      fields: [
        {
          name: 'interval_ms',
          label: 'Contact interval',
          hint: 'A device is silent after this long without contact, such as 15 min. At least 10 s. Leave empty for none.',
        },
        {
          name: 'heartbeat_collection',
          label: 'Heartbeat collection',
          placeholder: 'none',
          hint: 'An update of the document COLLECTION:NODE_ID counts as contact with that device, whoever relays it.',
        },
      ],
      command(form) {
        const collection = form.text('heartbeat_collection');
        return commandLine('device expect', [formation.app_id], {
          org: formation.org_id,
          every: periodOption(form.text('interval_ms')),
          remove: !form.text('interval_ms'),
          'heartbeat-collection': collection,
          'heartbeat-collection=': !collection && !!stored.heartbeat_collection,
        });
      },
    },
    async run(form, base) {
      const isChanged = (name: string) => form.text(name) !== base.text(name);
      await update(formation, undefined, {
        interval_ms: isChanged('interval_ms') ? (form.milliseconds('interval_ms') ?? 0) : undefined,
        heartbeat_collection: isChanged('heartbeat_collection')
          ? form.text('heartbeat_collection')
          : undefined,
      });
      return { message: 'Saved.' };
    },
  };
}

export function expectDevice(formation: InFormation, device: Device): Act {
  return {
    label: 'Set interval…',
    permission: PERMISSION,
    scope: formation,
    dialog: {
      title: `Expected contact of ${subject(formation, device)}`,
      submit: 'Save',
      values: { interval_ms: exactQuantity(device.has_own_interval ? device.interval_ms : null, TIME_UNITS) },
      fields: [
        {
          name: 'interval_ms',
          label: 'Contact interval',
          hint: "The device is silent after this long without contact, such as 6 h. At least 10 s. Leave empty for the formation's interval.",
        },
      ],
      command: (form) =>
        commandLine('device expect', [formation.app_id], {
          ...selection(formation, device),
          every: periodOption(form.text('interval_ms')),
          remove: !form.text('interval_ms'),
        }),
    },
    async run(form) {
      await update(formation, device, { interval_ms: form.milliseconds('interval_ms') ?? 0 });
      return { message: 'Saved.' };
    },
  };
}

/** Without a device, mutes the whole formation. */
export function mute(formation: InFormation, device?: Identity): Act {
  return {
    label: device ? 'Mute…' : 'Mute all…',
    permission: PERMISSION,
    scope: formation,
    dialog: {
      title: `Mute ${subject(formation, device)}`,
      submit: 'Mute',
      text: "A muted device keeps its state, but its silence isn't reported as a problem.",
      values: { mute_ms: '8 h' },
      fields: [
        { name: 'mute_ms', label: 'Mute for', hint: 'A duration such as 8 h or 3 d.', required: true },
      ],
      command: (form) =>
        commandLine('device mute', [formation.app_id], {
          ...selection(formation, device),
          for: periodOption(form.text('mute_ms')),
        }),
    },
    async run(form) {
      const mute_ms = form.milliseconds('mute_ms') ?? 0;
      await update(formation, device, { mute_ms });
      return { message: `Muted ${subject(formation, device)} for ${spellOut(mute_ms)}.` };
    },
  };
}

/** Without a device, ends the muting of the formation. */
export function unmute(formation: InFormation, device?: Identity): Act {
  return {
    label: device ? 'Unmute' : 'Unmute all',
    permission: PERMISSION,
    scope: formation,
    async run() {
      const changed = await update(formation, device, { mute_ms: 0 });
      if (!device) return { message: `Unmuted ${formation.app_id}.` };
      const name = subject(formation, device);
      return {
        message: changed.muted_until
          ? `${name} stays muted, because its formation or a selector is.`
          : `Unmuted ${name}.`,
      };
    },
  };
}

export function toggleRetired(formation: InFormation, device: Device): Act {
  const [retired, name] = [!device.retired, subject(formation, device)];
  return {
    label: retired ? 'Retire' : 'Reinstate',
    permission: PERMISSION,
    scope: formation,
    async run() {
      await update(formation, device, { retired });
      return {
        message: retired
          ? `Retired ${name}: it isn't dialed or expected until it returns. It isn't revoked.`
          : `Reinstated ${name}.`,
        undo: toggleRetired(formation, { ...device, retired }),
      };
    },
  };
}

export function replaceDevice(formation: InFormation, device: Device): Act {
  const name = subject(formation, device);
  return {
    label: 'Replaces…',
    permission: PERMISSION,
    scope: formation,
    dialog: {
      title: `Let ${name} replace another device`,
      submit: 'Replace',
      text: "It inherits the other device's settings and history, and its versions of documents win. Certificates and revocations stay with their keys.",
      fields: [
        { name: 'replaces', label: 'Old device', hint: 'A node ID or an endpoint ID.', required: true },
        {
          name: 'kept_documents',
          label: 'Only the key is new: the device has kept its documents',
          kind: 'check',
        },
      ],
      command: (form) =>
        commandLine(
          'device replace',
          [formation.app_id, form.text('replaces'), device.node_id ?? device.endpoint_id],
          { org: formation.org_id, 'kept-documents': form.flag('kept_documents') },
        ),
    },
    async run(form) {
      const replaces = form.text('replaces');
      await update(formation, device, { replaces, kept_documents: form.flag('kept_documents') });
      return { message: `${name} has replaced ${withMarks(replaces)}.` };
    },
  };
}

export function unlinkKey(formation: InFormation, device: Device, key: Identity): Act {
  return {
    label: 'Unlink…',
    permission: PERMISSION,
    scope: formation,
    dialog: {
      title: `Unlink ${subject(formation, key)} from ${subject(formation, device)}`,
      submit: 'Unlink',
      text: 'The key and its predecessors become a device of their own again.',
      command: () =>
        commandLine('device replace', [formation.app_id, key.endpoint_id, device.endpoint_id], {
          org: formation.org_id,
          undo: true,
        }),
    },
    async run() {
      await update(formation, device, { unlink: key.endpoint_id });
      return { message: `Unlinked ${subject(formation, key)}.` };
    },
  };
}
