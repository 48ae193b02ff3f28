// Admission rules decide, from an identity provider's claims, which devices may enroll and their permissions.

import { send } from '#lib/api/client.ts';
import type { InOrganization, RowOf } from '#lib/api/routes.ts';
import { RIGHTS_FIELDS, permitValues, rightsOf, rightsOptions } from '#lib/devices/rights.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { Entered, type FieldSpec, REASON, reasonOption, toValues } from '#lib/forms/fields.ts';
import { shortId } from '#lib/text/names.ts';
import { commandLine } from '#lib/text/shell.ts';
import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

type Rule = RowOf<'/orgs/{org_id}/policy-rules'>;

const permission = 'policy-rule:change';
const ROUTE = '/orgs/{org_id}/policy-rules/{rule_id}';
const SIMPLE: FieldSpec[] = [
  { name: 'claim_key', label: 'Claim', placeholder: 'groups', required: true, half: true },
  { name: 'claim_value', label: 'Value', required: true, half: true },
];
const COMPOUND: FieldSpec[] = [
  {
    name: 'when',
    label: 'Condition (JSON)',
    kind: 'lines',
    required: true,
    placeholder: '{"all": [{"claim": "email", "ends_with": "@example.com"}]}',
    hint: 'Combine with all, any, not. Test with equals, one_of, starts_with, ends_with, at_least, at_most, present.',
  },
];

function fields(form: Entered): FieldSpec[] {
  return [
    { name: 'label', label: 'Label', half: true },
    { name: 'effect', label: 'Effect', choices: ['allow', 'deny'], half: true },
    ...(form.flag('compound') ? COMPOUND : SIMPLE),
    { name: 'compound', label: 'Write the condition as JSON', kind: 'check' },
    ...(form.text('effect') === 'deny' ? [] : RIGHTS_FIELDS),
    { name: 'app_id', label: 'Formation', placeholder: 'all', half: true },
    { name: 'idp_id', label: 'Provider', placeholder: 'all', half: true },
    { name: 'priority', label: 'Priority', placeholder: '100' },
  ];
}

function bodyOf(form: Entered) {
  const effect = form.text<Rule['effect']>('effect');
  return {
    effect,
    label: form.optional('label'),
    app_id: form.optional('app_id'),
    idp_id: form.optional('idp_id'),
    priority: form.integer('priority'),
    ...(effect === 'allow' && rightsOf(form)),
    ...(form.flag('compound')
      ? { when: form.json('when') }
      : { claim_key: form.text('claim_key'), claim_value: form.text('claim_value') }),
  };
}

function optionsOf({ org_id }: InOrganization, form: Entered) {
  return {
    org: org_id,
    label: form.text('label'),
    ...(form.flag('compound')
      ? { when: form.text('when') }
      : { claim: form.text('claim_key') && `${form.text('claim_key')}=${form.text('claim_value')}` }),
    ...(form.text('effect') === 'deny' ? { deny: true } : rightsOptions(form)),
    formation: form.text('app_id'),
    provider: form.text('idp_id'),
    priority: form.text('priority'),
  };
}

export function createRule(scope: InOrganization): Act {
  return {
    label: 'New rule',
    permission,
    scope,
    dialog: {
      title: 'New admission rule',
      submit: 'Create',
      fields,
      command: (form) => commandLine('rule create', [], optionsOf(scope, form)),
    },
    async run(form) {
      await send('post', '/orgs/{org_id}/policy-rules', scope, { body: bodyOf(form) });
    },
  };
}

export function changeRule(rule: Rule): Act {
  return {
    label: 'Edit…',
    permission,
    scope: rule,
    dialog: {
      title: `Edit rule ${shortId(rule.rule_id)}`,
      submit: 'Save',
      fields,
      command: (form) => commandLine('rule replace', [rule.rule_id], optionsOf(rule, form)),
      changedBy: rule.changed_by,
      values: toValues({
        ...rule,
        ...permitValues(rule.permissions),
        tier: rule.tier ?? 'Endpoint',
        compound: !rule.claim_key,
        when: JSON.stringify(rule.when),
        certificate_validity_ms: exactQuantity(rule.certificate_validity_ms, TIME_UNITS),
      }),
    },
    async run(form) {
      await send('put', ROUTE, rule, { body: bodyOf(form), revision: rule.revision });
      return { message: 'Saved.' };
    },
  };
}

export function deleteRule(rule: Rule): Act {
  return {
    label: 'Delete…',
    permission,
    scope: rule,
    dialog: {
      title: `Delete the rule “${rule.label || rule.summary}”`,
      submit: 'Delete',
      text: 'Devices that this rule already admitted stay enrolled.',
      fields: [REASON],
      command: (form) =>
        commandLine('rule delete', [rule.rule_id], { org: rule.org_id, ...reasonOption(form) }),
    },
    async run(form) {
      await send('delete', ROUTE, rule, { revision: rule.revision, reason: form.text('reason') });
    },
  };
}
