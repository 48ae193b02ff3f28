// A formation's collection policies: how they are described and edited. The gateway stores them as one ordered list.

import { read } from '#lib/api/cache.ts';
import { send } from '#lib/api/client.ts';
import { Problem } from '#lib/api/problem.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import { session } from '#lib/api/session.svelte.ts';
import type { Act, Outcome } from '#lib/forms/acts.svelte.ts';
import { DRY_RUN, type Effect, effectsOf } from '#lib/forms/effects.ts';
import { type Entered, type FieldSpec, toValues } from '#lib/forms/fields.ts';
import { spellOut } from '#lib/text/durations.ts';
import { commandLine, periodOption } from '#lib/text/shell.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

export type Rule = Schemas['PolicyRule'];
type Stored = Schemas['PoliciesView'];

export const PRESET_SUMMARY =
  'Beacons, platforms and positions expire, _deleted: true deletes a document, and timestamps decide which version is newer.';
const ROUTE = '/orgs/{org_id}/formations/{app_id}/policies';
const FIELDS: FieldSpec[] = [
  {
    name: 'expire_after_ms',
    label: 'Expire after',
    hint: 'Time without an update, such as 1 h. Leave empty for never.',
  },
  { name: 'expire_unheld', label: 'Expire when no device holds the document any more', kind: 'check' },
  { name: 'soft_delete', label: 'Treat _deleted: true as a deletion', kind: 'check' },
  {
    name: 'version_fields',
    label: 'Version fields',
    hint: 'Comma-separated paths of timestamps or counters. The first that two versions have decides which is newer.',
  },
  {
    name: 'keep_versions_ms',
    label: 'Keep versions for',
    hint: 'How long a superseded version is kept, such as 7 d. Latest-only documents need this for trails and for reads as of a time.',
  },
  {
    name: 'time_field',
    label: 'Time field',
    hint: "The dotted path of the time at which the device wrote a version, for trails and reads as of a time. Peat's defaults look for its own, such as timestamp.",
  },
  { name: 'latitude_field', label: 'Latitude field', hint: 'A dotted path, such as gps.lat.', half: true },
  {
    name: 'longitude_field',
    label: 'Longitude field',
    hint: 'Leave both empty to detect the position.',
    half: true,
  },
  { name: 'ignore', label: 'Ignore: neither store nor deliver the documents', kind: 'check' },
  {
    name: 'absence_ms',
    label: 'Absence limit',
    hint: 'How long a disconnected device counts as holding its documents. The default is 24 h.',
    advanced: true,
  },
];

export function expiryOf({ ignore, expire_after_ms, expire_unheld }: Rule): string {
  if (ignore) return 'ignored';
  const after = expire_after_ms ? `after ${spellOut(expire_after_ms)}` : '';
  return [after, expire_unheld && 'when no device holds it'].filter(Boolean).join(', or ') || 'never';
}

/** Whether a pattern, in which `*` matches any text, matches a name. */
function matches(pattern: string, name: string): boolean {
  const [first, ...others] = pattern.split('*');
  const last = others.pop();
  if (last === undefined || !name.startsWith(first)) return name === pattern;
  let at = first.length;
  for (const part of others) {
    const found = name.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return name.slice(at).endsWith(last);
}

/** Returns how long a collection's versions are kept, or 0 if they aren't. */
function keptMs(policies: Rule[], collection: string): number {
  return policies.find((rule) => matches(rule.collection, collection))?.keep_versions_ms ?? 0;
}

/** Like `keptMs`. Without a collection, returns the longest time of any. Undefined if the policies are unknown. */
export function readKeptMs(formation: InFormation, collection?: string): number | undefined {
  if (!session.may('formation:read', formation)) return undefined;
  const policies = read(ROUTE, formation).data?.policies;
  if (!policies) return undefined;
  return collection === undefined
    ? Math.max(0, ...policies.map((rule) => rule.keep_versions_ms ?? 0))
    : keptMs(policies, collection);
}

/** Replaces the policy with the same pattern, or adds one before the first pattern that would hide it. */
export function withRule(policies: Rule[], rule: Rule): Rule[] {
  const at = policies.findIndex(({ collection }) => matches(collection, rule.collection));
  return at < 0
    ? [...policies, rule]
    : policies.toSpliced(at, Number(policies[at].collection === rule.collection), rule);
}

export function positionFields({ latitude_field, longitude_field }: Rule): string[] {
  return latitude_field && longitude_field ? [latitude_field, longitude_field] : [];
}

function ruleOf(form: Entered, collection: string): Rule {
  const [latitude_field, longitude_field] = [
    form.optional('latitude_field'),
    form.optional('longitude_field'),
  ];
  if (!latitude_field !== !longitude_field)
    throw Problem.ofField(
      latitude_field ? 'longitude_field' : 'latitude_field',
      'Enter both fields, or neither.',
    );
  return {
    collection,
    expire_after_ms: form.milliseconds('expire_after_ms'),
    expire_unheld: form.flag('expire_unheld'),
    soft_delete: form.flag('soft_delete'),
    ignore: form.flag('ignore'),
    version_fields: form.list('version_fields'),
    absence_ms: form.milliseconds('absence_ms'),
    keep_versions_ms: form.milliseconds('keep_versions_ms'),
    latitude_field,
    longitude_field,
    time_field: form.optional('time_field'),
  };
}

export async function savePolicies(
  formation: InFormation,
  body: Schemas['PoliciesBody'],
  revision?: number,
): Promise<Outcome> {
  await send('put', ROUTE, formation, { body, revision });
  return { message: 'Saved.' };
}

function previewPolicies(formation: InFormation, body: Schemas['PoliciesBody']): Promise<Effect[]> {
  return effectsOf(send('put', ROUTE, formation, { ...DRY_RUN, body }));
}

/** Returns the pattern of a new policy. */
function newPattern(form: Entered, { policies }: Stored): string {
  const pattern = form.text('collection');
  if (policies.some(({ collection }) => collection === pattern))
    throw Problem.ofField('collection', `${pattern} already has a policy. Edit that one instead.`);
  if (/[,;]/.test(pattern))
    throw Problem.ofField('collection', 'Enter one collection or pattern. Each needs a policy of its own.');
  return pattern;
}

/** Without a rule, adds one. */
export function editPolicy(formation: InFormation, stored: Stored, rule?: Rule): Act {
  const collection: FieldSpec = {
    name: 'collection',
    label: 'Collection',
    hint: '* matches any text.',
    required: true,
  };
  const pattern = (form: Entered) => rule?.collection ?? form.text('collection');
  const policiesOf = (form: Entered) =>
    withRule(stored.policies, ruleOf(form, rule?.collection ?? newPattern(form, stored)));
  return {
    label: rule ? 'Edit…' : 'New policy',
    permission: 'formation:update',
    scope: formation,
    dialog: {
      title: rule ? `Policy for ${rule.collection}` : 'New policy',
      submit: 'Save',
      fields: rule ? FIELDS : [collection, ...FIELDS],
      values:
        rule &&
        toValues({
          ...rule,
          expire_after_ms: exactQuantity(rule.expire_after_ms, TIME_UNITS),
          absence_ms: exactQuantity(rule.absence_ms, TIME_UNITS),
          keep_versions_ms: exactQuantity(rule.keep_versions_ms, TIME_UNITS),
        }),
      effects: (form) => previewPolicies(formation, { policies: policiesOf(form) }),
      command: (form) =>
        commandLine('formation policy set', [formation.app_id, pattern(form)], {
          org: formation.org_id,
          'expire-after': periodOption(form.text('expire_after_ms')),
          'expire-unheld': form.flag('expire_unheld'),
          'soft-delete': form.flag('soft_delete'),
          'version-field': form.list('version_fields').join(','),
          'keep-versions': periodOption(form.text('keep_versions_ms')),
          'position-fields': [form.text('latitude_field'), form.text('longitude_field')]
            .filter(Boolean)
            .join(','),
          'time-field': form.text('time_field'),
          ignore: form.flag('ignore'),
          absence: periodOption(form.text('absence_ms')),
        }),
    },
    run: async (form) => savePolicies(formation, { policies: policiesOf(form) }, stored.revision),
  };
}

export function removePolicy(formation: InFormation, stored: Stored, { collection }: Rule): Act {
  const policies = stored.policies.filter((rule) => rule.collection !== collection);
  return {
    label: 'Remove…',
    permission: 'formation:update',
    scope: formation,
    dialog: {
      title: `Remove the policy for ${collection}`,
      submit: 'Remove',
      text: "The next policy that matches then applies. Documents that have expired don't return.",
      effects: () => previewPolicies(formation, { policies }),
      command: () =>
        commandLine('formation policy remove', [formation.app_id, collection], { org: formation.org_id }),
    },
    run: () => savePolicies(formation, { policies }, stored.revision),
  };
}

export function addPreset(formation: InFormation, { policies, revision }: Stored): Act {
  return {
    label: "Add Peat's policies…",
    permission: 'formation:update',
    scope: formation,
    dialog: {
      title: "Add Peat's policies",
      submit: 'Add',
      text: PRESET_SUMMARY,
      effects: () => previewPolicies(formation, { policies, preset: true }),
      command: () => commandLine('formation policy preset', [formation.app_id], { org: formation.org_id }),
    },
    run: () => savePolicies(formation, { policies, preset: true }, revision),
  };
}

export function switchDefaults(formation: InFormation, { policies, revision, peat_defaults }: Stored): Act {
  const state = peat_defaults ? 'off' : 'on';
  return {
    label: `Switch defaults ${state}…`,
    permission: 'formation:update',
    scope: formation,
    dialog: {
      title: `Switch Peat's defaults ${state}`,
      submit: `Switch ${state}`,
      text: "With the defaults, the version fields of Peat's types order versions, fields such as timestamp give the device's time, and _deleted deletes a document but keeps its history.",
      effects: () => previewPolicies(formation, { policies, peat_defaults: !peat_defaults }),
      command: () =>
        commandLine('formation policy defaults', [formation.app_id, state], { org: formation.org_id }),
    },
    run: () => savePolicies(formation, { policies, peat_defaults: !peat_defaults }, revision),
  };
}
