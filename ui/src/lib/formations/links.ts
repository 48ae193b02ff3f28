// The links between the gateway and a formation's devices: how they are described, and what can be done about them.

import { send } from '#lib/api/client.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { commandLine } from '#lib/text/shell.ts';
import { clockTime } from '#lib/text/time.ts';
import { BYTE_UNITS, amount, counted, exactQuantity } from '#lib/text/units.ts';

export type Link = Schemas['LinkView'];

/** The hexadecimal digits of an endpoint ID that name a device in a sentence, as in Peat's own logs. */
const SHORT_ID_DIGITS = 10;

function nameOf({ node_id, endpoint_id }: Link): string {
  return node_id ?? endpoint_id.slice(0, SHORT_ID_DIGITS);
}

export function qualityOf({ round_trip_ms, loss, reconnects }: Link): string {
  if (typeof round_trip_ms !== 'number') return '–';
  const parts = [
    `${amount(round_trip_ms)} ms`,
    `${amount((loss ?? 0) * 100)} % loss`,
    counted(reconnects, 'reconnect'),
  ];
  return parts.map((part) => part.replaceAll(' ', '\u00a0')).join(', ');
}

/** Describes what the gateway still needs from a device, like `formation completeness`. */
export function progressOf(link: Link): string {
  const progress = link.outstanding
    ? `${amount(link.outstanding)} outstanding on ${nameOf(link)}`
    : `Checking ${nameOf(link)} for missed updates`;
  if (!link.connected) return `${progress}, unreachable since ${clockTime(link.last_seen)}`;
  const isSpent = link.budget_spent_bytes >= (link.hourly_budget_bytes ?? Infinity);
  return isSpent ? `${progress}, this hour's budget is spent` : progress;
}

/** Without a link, checks all devices. */
export function checkLinks(formation: InFormation, link?: Link): Act {
  return {
    label: link ? 'Check now' : 'Check all now',
    permission: 'formation:update',
    scope: formation,
    async run() {
      const body = { device: link?.endpoint_id };
      await send('post', '/orgs/{org_id}/formations/{app_id}/links/check', formation, { body });
      return { message: 'Check requested.' };
    },
  };
}

/** Without a link, sets the budget of each device that has none of its own. */
export function setBudget(formation: InFormation, current: number | null | undefined, link?: Link): Act {
  const device = link && (link.node_id ?? link.endpoint_id);
  return {
    label: 'Set budget…',
    permission: 'formation:update',
    scope: formation,
    dialog: {
      title: `Budget of ${link ? nameOf(link) : 'each device'}`,
      submit: 'Save',
      text: "Limits the traffic for catching up and for checks. Live writes and critical collections aren't limited.",
      values: { hourly_bytes: exactQuantity(current, BYTE_UNITS) },
      fields: [
        {
          name: 'hourly_bytes',
          label: 'Traffic per hour',
          hint: `A size such as 200 KiB. Leave empty for ${link ? "the formation's budget" : 'no limit'}.`,
        },
      ],
      command: (form) =>
        commandLine('formation budget', [formation.app_id], {
          org: formation.org_id,
          device,
          'per-hour': form.optional('hourly_bytes'),
          remove: !form.optional('hourly_bytes'),
        }),
    },
    async run(form) {
      const body = { device: link?.endpoint_id, hourly_bytes: form.bytes('hourly_bytes') ?? null };
      await send('put', '/orgs/{org_id}/formations/{app_id}/links/budget', formation, { body });
      return { message: 'Saved.' };
    },
  };
}

export function dismissOutstanding(formation: InFormation, link: Link): Act {
  const device = link.node_id ?? link.endpoint_id;
  return {
    label: 'Dismiss…',
    permission: 'formation:update',
    scope: formation,
    dialog: {
      title: `Dismiss the outstanding documents of ${nameOf(link)}`,
      submit: 'Dismiss',
      text: 'The formation can then be complete without them. They are still fetched if the device returns.',
      command: () => commandLine('formation dismiss', [formation.app_id], { org: formation.org_id, device }),
    },
    async run() {
      const body = { device: link.endpoint_id };
      await send('post', '/orgs/{org_id}/formations/{app_id}/links/dismiss', formation, { body });
      return { message: 'Dismissed.' };
    },
  };
}
