<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Code from '#lib/components/Code.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { discardCommands, replayCommands } from '#lib/organizations/ingress.ts';
  import { withMarks } from '#lib/text/names.ts';
  import { amount } from '#lib/text/units.ts';

  let { params } = $props();
</script>

<Loaded source={read('/orgs/{org_id}/ingress', params)}>
  {#snippet children({ enabled, role, problems, queued, dead_letters, evicted })}
    <Notice tone={problems.length ? 'bad' : dead_letters ? 'warn' : enabled ? 'well' : 'off'}>
      {#if !enabled}
        <strong>Commands over NATS are disabled.</strong>
        Set PEAT_INGRESS_NATS_URL on every node to enable them.
      {:else if problems.length}
        <strong>Commands over NATS may be late or lost.</strong>
        {#each problems as problem (problem)}<p>{problem}</p>{/each}
      {:else}
        <strong>
          {dead_letters ? 'Some commands over NATS failed.' : 'Commands over NATS are being consumed.'}
        </strong>
        Role: {role}. Queued: {amount(queued)}. Dead letters: {amount(dead_letters)}.
      {/if}
      {#if evicted}<p>
          Dead letters evicted by newer ones: {evicted}. The audit log lists their subjects.
        </p>{/if}
      {#snippet actions()}
        {#if dead_letters}
          <ActButton act={replayCommands(params.org_id)} />
          <ActButton act={discardCommands(params.org_id)} />
        {/if}
      {/snippet}
    </Notice>
  {/snippet}
</Loaded>
<Part title="Dead letters" about="Commands that failed permanently.">
  <Table
    label="Dead letters"
    source={read('/orgs/{org_id}/ingress/dead-letters', params)}
    key={({ id }) => `${id}`}
    columns={['Subject', 'Error', 'Attempts', 'Failed at', '']}
    numeric={['Attempts']}
    empty="No dead letters."
  >
    {#snippet cells(letter)}
      <td><Name text={letter.subject} /></td>
      <td>{letter.code}</td>
      <td>{letter.attempts}</td>
      <td><Time at={letter.failed_at} only="age" /></td>
      <td>
        <ActButton act={replayCommands(params.org_id, letter.id)} inRow />
        <ActButton act={discardCommands(params.org_id, letter.id)} inRow />
      </td>
    {/snippet}
    {#snippet details({ id, detail, payload })}
      <Code label="Error" text={withMarks(detail)} />
      {#if payload}<Code label="Payload of dead letter {id}" text={withMarks(payload)} />{/if}
    {/snippet}
  </Table>
</Part>
