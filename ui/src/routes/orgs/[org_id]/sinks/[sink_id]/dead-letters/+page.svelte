<script lang="ts">
  import { numberParam, param } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import Code from '#lib/components/Code.svelte';
  import Copy from '#lib/components/Copy.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { documentPage } from '#lib/documents/address.ts';
  import { presenceOf } from '#lib/documents/journal.svelte.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { answerText, discardLetters, redriveLetters } from '#lib/sinks/letters.ts';
  import { readableResponse, storedResponse } from '#lib/sinks/responses.ts';
  import { prettyJson } from '#lib/text/json.ts';
  import { shellWord } from '#lib/text/shell.ts';
  import { zoneName } from '#lib/text/time.ts';
  import { amount, matches } from '#lib/text/units.ts';

  let { params } = $props();
  const sink = $derived(read('/orgs/{org_id}/sinks/{sink_id}', params).data);
  const total = $derived(read('/orgs/{org_id}/sinks/{sink_id}/status', params).data?.dead_letters);
  const filter = $derived({
    answer: storedResponse(sink, param('answer')) || undefined,
    document_id: param('document_id') || undefined,
    from: numberParam('from'),
  });
  const source = $derived(read('/orgs/{org_id}/sinks/{sink_id}/dead-letters', params, filter));
  const filtered = $derived(Object.values(filter).some(Boolean));
  const which = $derived(filtered ? filter : { all: true });
</script>

{#if sink && total}
  <div class="row filters">
    <Filter name="answer" label="Response contains" /><Filter name="document_id" label="Document" /><Filter
      name="from"
      label="Since ({zoneName()})"
      time
    />
    <span class="grow wide-only"></span>
    <div class="row">
      {#if filtered && source.data}
        <span class="quiet">{matches(source.data.length, !source.hasMore)}</span>
      {/if}
      <ActButton act={discardLetters(sink, which, 'Discard…')} /><ActButton
        act={redriveLetters(sink, which, filtered ? 'Redrive matching…' : `Redrive all ${amount(total)}…`)}
        primary
      />
    </div>
  </div>
{/if}
<Table
  label="Dead letters"
  {source}
  key={({ sequence }) => sequence}
  filters={Object.keys(filter)}
  columns={['Document', 'Failed at', 'Response', 'Attempts', 'Sequence']}
  numeric={['Attempts', 'Sequence']}
  empty="No dead letters. Events that the destination rejects are kept here."
>
  {#snippet cells(letter)}
    <td><Name text={letter.document_id} /></td>
    <td><Time at={letter.set_aside_at} only="clock" /></td>
    <td>
      {#if letter.attempts}
        <code>{readableResponse(sink, letter.answer)}</code>
      {:else}
        <span class="quiet">blocked by an earlier event</span>
      {/if}
    </td>
    <td>{letter.attempts}</td>
    <td>{amount(letter.sequence)}</td>
  {/snippet}
  {#snippet details({ sequence, app_id, document_id })}
    <Loaded source={read('/orgs/{org_id}/sinks/{sink_id}/dead-letters/{sequence}', { ...params, sequence })}>
      {#snippet children(letter)}
        <div class="row">
          <p class="grow">
            {#if presenceOf(letter.event)}A presence event, which belongs to no document.{:else}<a
                href={documentPage({ ...params, app_id }, document_id)}
              >
                Open the document
              </a>{/if}
          </p>
          {#if sink}
            <!-- The event is shown as the journal has it: with patches, and unredacted. -->
            {#if 'Webhook' in sink.sink_type && sink.payload !== 'state' && !sink.redact}
              <Copy
                label="Copy as curl, unsigned"
                text="curl {shellWord(sink.sink_type.Webhook.url)} --json {shellWord(
                  JSON.stringify(letter.event),
                )}"
              />
            {/if}
            <ActButton act={discardLetters(sink, { sequences: [sequence] }, 'Discard this one…')} /><ActButton
              act={redriveLetters(sink, { sequences: [sequence] }, 'Redrive this one…')}
            />
          {/if}
        </div>
        <div class="columns">
          <Code label="Event" text={prettyJson(letter.event)} />
          {#if letter.attempts}<Code label="Last response" text={answerText(sink, letter)} />{/if}
        </div>
      {/snippet}
    </Loaded>
  {/snippet}
</Table>

<style>
  .columns {
    align-items: start;
    gap: 12px;
  }
</style>
