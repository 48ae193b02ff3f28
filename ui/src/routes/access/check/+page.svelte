<script lang="ts">
  import { grantRole } from '#lib/access/acts.ts';
  import {
    SCOPE_FIELDS,
    accessScope,
    providerField,
    readSignInProviders,
    rolesByPower,
  } from '#lib/access/scope.ts';
  import { to } from '#lib/address.ts';
  import { send } from '#lib/api/client.ts';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import Question from '#lib/forms/Question.svelte';
  import { Entered, type FieldSpec, type Values } from '#lib/forms/fields.ts';
  import { asSentence } from '#lib/text/names.ts';

  let values = $state<Values>({ org_id: accessScope().org_id ?? '', permission: 'organization:read' });
  const roles = $derived(rolesByPower());
  const fields = $derived<FieldSpec[]>([
    { name: 'name', label: 'Person', half: true },
    providerField(values.org_id),
    { name: 'groups', label: 'Groups', placeholder: 'those of their last sign-in', half: true },
    {
      name: 'permission',
      label: 'Permission',
      choices: [...new Set(roles.flatMap(({ permissions }) => permissions))].sort(),
      half: true,
    },
    ...SCOPE_FIELDS,
  ]);

  const check = (form: Entered) =>
    send(
      'post',
      '/access/check',
      {},
      {
        body: {
          provider: form.text('provider'),
          name: form.text('name'),
          groups: form.text('groups') ? form.list('groups') : undefined,
          permission: form.text('permission'),
          org_id: form.optional('org_id'),
          app_id: form.optional('app_id'),
        },
      },
    );
</script>

<Part title="Check access">
  {#if readSignInProviders(values.org_id)?.length === 0}
    <Notice tone="off">
      This checks the access of people who sign in through an identity provider, and there is none yet.
      <a href={to`/access/idps`}>Add an identity provider</a>
      first.
    </Notice>
  {/if}
  <Question {fields} bind:values ask={check}>
    {#snippet children(answer)}
      {const fitting = $derived(roles.filter(({ role }) => answer.roles.includes(role)))}
      {const smallest = $derived(
        fitting.find(({ scope }) => (scope === 'platform') === !values.org_id) ?? fitting.at(0),
      )}
      <Notice tone={answer.allowed ? 'well' : 'warn'} role="status">
        <p>
          <strong>{answer.allowed ? 'Allowed.' : 'Denied.'}</strong>
          {asSentence(answer.reason)}
        </p>
        {#if !answer.allowed && smallest}<p>
            The least privileged role that allows it is {smallest.role}.
          </p>{/if}
        {#snippet actions()}
          {#if !answer.allowed && smallest}
            <ActButton act={grantRole({ ...values, role: smallest.role })} />
          {/if}
        {/snippet}
      </Notice>
    {/snippet}
  </Question>
</Part>
