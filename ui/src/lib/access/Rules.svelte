<script lang="ts">
  import { changeRule, createRule, deleteRule } from '#lib/access/rules.ts';
  import { read } from '#lib/api/cache.ts';
  import { send } from '#lib/api/client.ts';
  import type { InOrganization } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import { rightsSummary } from '#lib/devices/rights.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import Question from '#lib/forms/Question.svelte';
  import { Entered, type FieldSpec, type Values } from '#lib/forms/fields.ts';
  import { asSentence, inWords } from '#lib/text/names.ts';

  let { org_id }: InOrganization = $props();
  let values = $state<Values>({ form: 'claims' });
  const fields: FieldSpec[] = [
    { name: 'app_id', label: 'Formation', required: true, half: true },
    { name: 'idp_id', label: 'Provider', placeholder: 'any', half: true },
    {
      name: 'form',
      label: 'Credential type',
      choices: [
        ['claims', 'claims (JSON)'],
        ['token', 'token'],
        ['assertion', 'SAML assertion'],
        ['certificate', 'certificate (PEM)'],
      ],
      half: true,
    },
    { name: 'proof', label: 'Credential', kind: 'lines', placeholder: '{"groups": ["pilots"]}' },
  ];

  const simulate = (form: Entered) =>
    send(
      'post',
      '/orgs/{org_id}/policy-rules/simulate',
      { org_id },
      {
        body: {
          app_id: form.text('app_id'),
          idp_id: form.optional('idp_id'),
          [form.text('form')]: form.text('form') === 'claims' ? form.json('proof') : form.text('proof'),
        },
      },
    );
</script>

<Part
  title="Admission rules"
  about="Rules for devices that authenticate through an identity provider, in evaluation order."
  offers={[createRule({ org_id })]}
>
  <Table
    label="Admission rules"
    source={read('/orgs/{org_id}/policy-rules', { org_id })}
    key={({ rule_id }) => rule_id}
    columns={['Rule', 'Effect', 'Formation', 'Provider', 'Priority', '']}
    numeric={['Priority']}
    empty="No rules yet. A rule matches a device's claims, such as its groups, and assigns it a tier."
  >
    {#snippet cells(rule)}
      <td>
        {#if rule.label}<strong><Name text={rule.label} /></strong>{/if}
        <Name text={rule.summary} />
      </td>
      <td>
        <State
          tone={rule.effect === 'allow' ? 'well' : 'bad'}
          text={rule.effect === 'allow' ? `allow as ${rightsSummary(rule)}` : rule.effect}
        />
      </td>
      <td>{rule.app_id ?? 'all'}</td>
      <td>{rule.idp_id ?? 'all'}</td>
      <td>{rule.priority}</td>
      <td><ActButton act={changeRule(rule)} inRow /> <ActButton act={deleteRule(rule)} inRow /></td>
    {/snippet}
  </Table>
</Part>
<Part title="Test the rules">
  <Question {fields} bind:values ask={simulate}>
    {#snippet children({ admitted, reason, rules })}
      <Notice tone={admitted ? 'well' : 'warn'} role="status">
        <p>
          <strong>{admitted ? 'Admitted.' : 'Not admitted.'}</strong>
          {asSentence(reason)}
        </p>
        {#each rules as { rule, verdict, decides, missing_claims } (rule.rule_id)}
          <p class={{ quiet: !decides }}>
            {rule.label || rule.summary}: {inWords(verdict)}
            {missing_claims.join(', ')}
          </p>
        {/each}
      </Notice>
    {/snippet}
  </Question>
</Part>
