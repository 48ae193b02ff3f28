// A formation's inventory: the actions that list and label devices, and that set what is expected of those with some labels.

import { readOnce, send } from '#lib/api/client.ts';
import { Problem } from '#lib/api/problem.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import { type Device, deviceId, deviceName, devicePage, update } from '#lib/devices/presence.ts';
import { formationPage } from '#lib/formations/acts.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import type { Entered, FieldSpec, Values } from '#lib/forms/fields.ts';
import { withMarks } from '#lib/text/names.ts';
import { commandLine, periodOption } from '#lib/text/shell.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

type Selector = Schemas['SelectorView'];

const PERMISSION = 'formation:update';
export const SELECTOR_EXAMPLE = 'team = "north"';
const LABELS: FieldSpec = {
  name: 'labels',
  label: 'Labels',
  kind: 'lines',
  hint: 'One per line, such as team=north. Every viewer sees them, so enter no secret.',
};

/** Reads lines of `name=value`. A name may differ from the stored one in its case. */
function parseLabels(form: Entered): Values {
  return Object.fromEntries(
    form.list('labels', /\n/).map((line, index) => {
      const pair = line.match(/^([^=:]+?)\s*[=:]\s*(.*)$/);
      if (!pair) throw Problem.ofField('labels', `Line ${index + 1} is not of the form “name=value”.`);
      return [pair[1].toLowerCase(), pair[2]];
    }),
  );
}

/** Returns only what was edited, so that a concurrent change of another label stays. An empty value removes a label. */
function labelChanges(form: Entered, before: Values): Values {
  const after = parseLabels(form);
  const names = Object.keys({ ...before, ...after }).filter((name) => before[name] !== after[name]);
  return Object.fromEntries(names.map((name) => [name, after[name] ?? '']));
}

function assignments(labels: Values): string[] {
  return Object.entries(labels).map(([name, value]) => `${name}=${value}`);
}

/** Returns the operands of `device label`, or none while a line is incomplete. */
function operands(form: Entered, before: Values): string[] {
  try {
    return assignments(labelChanges(form, before));
  } catch {
    return [];
  }
}

export function editLabels(formation: InFormation, device: Device): Act {
  const stored = device.labels ?? {};
  return {
    label: 'Edit labels…',
    permission: PERMISSION,
    scope: formation,
    dialog: {
      title: `Labels of ${withMarks(deviceName(device))}`,
      submit: 'Save',
      values: { labels: assignments(stored).join('\n') },
      fields: [LABELS],
      command: (form) =>
        commandLine(
          'device label',
          [formation.app_id, device.node_id ?? device.endpoint_id, ...operands(form, stored)],
          { org: formation.org_id },
        ),
    },
    async run(form, base) {
      await update(formation, device, { labels: labelChanges(form, parseLabels(base)) });
      return { message: 'Saved.' };
    },
  };
}

export function addDevice({ org_id, app_id }: InFormation): Act {
  return {
    label: 'Add device…',
    permission: PERMISSION,
    scope: { org_id, app_id },
    dialog: {
      title: `Add a device to ${app_id}`,
      submit: 'Add',
      text: 'The device is listed as not enrolled until it enrolls under this node ID. For a spreadsheet, use the command enrollment import.',
      fields: [{ name: 'node_id', label: 'Node ID', required: true }, LABELS],
      command: (form) =>
        commandLine('device label', [app_id, form.text('node_id'), ...operands(form, {})], {
          org: org_id,
          add: true,
        }),
    },
    async run(form) {
      const name = form.text('node_id');
      const body = { devices: [{ name, labels: parseLabels(form) }] };
      await send('patch', '/orgs/{org_id}/formations/{app_id}/devices', { org_id, app_id }, { body });
      return { message: `Added ${withMarks(name)}.`, address: devicePage({ org_id, app_id }, name) };
    },
  };
}

export function removeDevice({ org_id, app_id }: InFormation, device: Device): Act {
  const formation = { org_id, app_id };
  const name = withMarks(deviceName(device));
  return {
    label: 'Remove…',
    permission: PERMISSION,
    scope: formation,
    danger: true,
    dialog: {
      title: `Remove ${name} from the inventory`,
      submit: 'Remove',
      text: "Its labels and its unused tokens are deleted. It isn't revoked, so an enrolled device still appears in the list.",
      command: () =>
        commandLine('device remove', [app_id, device.node_id ?? device.endpoint_id], { org: org_id }),
    },
    async run() {
      const q = device.node_id;
      const tokens = q
        ? await readOnce('/orgs/{org_id}/formations/{app_id}/tokens', formation, { q, limit: 1000 })
        : [];
      for (const token of tokens.filter(({ node_id, uses, revoked }) => node_id === q && !uses && !revoked))
        await send('delete', '/orgs/{org_id}/tokens/{token_id}', token);
      await send('delete', '/orgs/{org_id}/formations/{app_id}/devices/{device}', {
        ...formation,
        device: deviceId(device),
      });
      return { message: `Removed ${name}.`, address: `${formationPage(formation)}/devices` };
    },
  };
}

/** Sets the interval of the devices that a selector matches, or mutes them. Without a stored one, asks for it. */
export function expectSelected(formation: InFormation, stored?: Selector): Act {
  const selectorOf = (form: Entered) => stored?.selector ?? form.text('selector');
  const selector: FieldSpec = {
    name: 'selector',
    label: 'Selector',
    hint: `A condition on labels, such as ${SELECTOR_EXAMPLE}. It also applies to devices that match later.`,
    required: true,
  };
  return {
    label: stored ? 'Edit…' : 'By label…',
    permission: PERMISSION,
    scope: formation,
    dialog: {
      title: `Expected contact of ${stored ? withMarks(stored.selector) : 'devices with some labels'}`,
      submit: 'Save',
      values: { interval_ms: exactQuantity(stored?.interval_ms, TIME_UNITS) },
      fields: [
        ...(stored ? [] : [selector]),
        {
          name: 'interval_ms',
          label: 'Contact interval',
          hint: "At least 10 s. Leave empty for the formation's.",
          half: true,
        },
        { name: 'mute_ms', label: 'Mute for', hint: 'Such as 8 h. 0 ends the muting.', half: true },
      ],
      command(form) {
        const options = { org: formation.org_id, selector: selectorOf(form) };
        const every = periodOption(form.text('interval_ms'));
        const muted = periodOption(form.text('mute_ms'));
        const lines = [
          (every || stored?.interval_ms) &&
            commandLine('device expect', [formation.app_id], { ...options, every, remove: !every }),
          muted === '0'
            ? commandLine('device unmute', [formation.app_id], options)
            : muted && commandLine('device mute', [formation.app_id], { ...options, for: muted }),
        ];
        return lines.filter(Boolean).join('\n');
      },
    },
    async run(form) {
      const interval_ms = form.milliseconds('interval_ms') ?? (stored && 0);
      const mute_ms = form.milliseconds('mute_ms');
      if (!stored && !interval_ms && !mute_ms)
        throw Problem.ofField('interval_ms', 'Enter an interval, or how long to mute.');
      await update(formation, undefined, { selector: selectorOf(form), interval_ms, mute_ms });
      return { message: 'Saved.' };
    },
  };
}
