// Certificate permissions. Tokens, approvals, admission rules and certificates share these form fields.

import type { Schemas } from '#lib/api/routes.ts';
import { Entered, type FieldSpec, type Values, toValues } from '#lib/forms/fields.ts';
import { periodOption } from '#lib/text/shell.ts';
import { sumOf } from '#lib/text/units.ts';

/** Each permission's bit, UI label and CLI name. */
const PERMITS = [
  [1, 'relay', 'relay'],
  [2, 'use emergency privileges', 'emergency'],
  [4, 'enroll others', 'enroll'],
  [8, 'administer', 'admin'],
] as const;
const TIERS: Schemas['TierName'][] = ['Endpoint', 'Edge', 'Infrastructure', 'Authority'];

export const RIGHTS_FIELDS: FieldSpec[] = [
  { name: 'tier', label: 'Tier', choices: TIERS.map((tier) => [tier, tier.toLowerCase()]), half: true },
  {
    name: 'certificate_validity_ms',
    label: 'Certificate validity',
    placeholder: 'formation default',
    half: true,
  },
  ...PERMITS.map(([bit, name]): FieldSpec => ({
    name: `permit_${bit}`,
    label: `May ${name}`,
    kind: 'check',
    half: true,
  })),
];

export function rightsOf(form: Entered) {
  return {
    tier: form.optional<Schemas['TierName']>('tier') ?? TIERS[0],
    permissions: sumOf([...PERMITS], ([bit]) => (form.flag(`permit_${bit}`) ? bit : 0)),
    certificate_validity_ms: form.milliseconds('certificate_validity_ms'),
  };
}

export function rightsOptions(form: Entered) {
  return {
    tier: form.text('tier').toLowerCase(),
    permit: PERMITS.filter(([bit]) => form.flag(`permit_${bit}`)).map(([, , option]) => option),
    'valid-for': periodOption(form.text('certificate_validity_ms')),
  };
}

export function permitValues(permissions: number): Values {
  return toValues(Object.fromEntries(PERMITS.map(([bit]) => [`permit_${bit}`, !!(permissions & bit)])));
}

export function rightsSummary({ tier, permissions }: { tier?: string | null; permissions: number }): string {
  const permits = PERMITS.filter(([bit]) => permissions & bit).map(([, name]) => name);
  return `${tier?.toLowerCase()}${permits.length ? `; may ${permits.join(', ')}` : ''}`;
}
