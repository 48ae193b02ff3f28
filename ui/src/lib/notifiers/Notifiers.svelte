<!-- @component The webhooks that receive an organization's problems, or without one, the platform's. -->
<script lang="ts">
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { orUnknown } from '#lib/components/tone.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import {
    FORMATS,
    deleteNotifier,
    ownerOption,
    readNotifiers,
    setNotifier,
    testNotifier,
  } from '#lib/notifiers/acts.ts';
  import { unquoteResponse } from '#lib/sinks/responses.ts';
  import { commandLine } from '#lib/text/shell.ts';
  import { amount, duration } from '#lib/text/units.ts';

  let { org_id }: { org_id?: string } = $props();
  const source = $derived(readNotifiers(org_id));
</script>

<Part
  title="Notifiers"
  about={org_id
    ? "Webhooks that are notified when one of this organization's problems begins or ends."
    : 'Webhooks that are notified of the problems of the cluster, its nodes and all organizations.'}
  offers={[setNotifier(org_id)]}
>
  {#each source.data ?? [] as { name, failure } (name)}
    {#if failure}
      <Notice tone="warn">
        Notifier {name} is failing, and retries: <Name text={unquoteResponse(failure)} />
      </Notice>
    {/if}
  {/each}
  <Table
    label="Notifiers"
    {source}
    key={({ name }) => name}
    columns={['Notifier', 'State', 'Webhook', 'Last delivery', 'Open problems', '']}
    numeric={['Open problems']}
    empty="No notifiers yet. A notifier posts to Slack, Mattermost or any webhook when something breaks."
    command={commandLine('notifier set', ['ops'], {
      ...ownerOption(org_id),
      format: 'slack',
      'webhook-file': 'slack.url',
    })}
  >
    {#snippet cells(notifier)}
      {const { failure, delivered_at, heartbeat_interval_ms: heartbeat } = $derived(notifier)}
      <td>
        <Name text={notifier.name} />{#if notifier.selector}<p>
            <small>only <Name text={notifier.selector} /></small>
          </p>{/if}
      </td>
      <td>
        {#if failure}
          <State tone="warn" text="failing" />
        {:else}
          <State
            {...orUnknown(
              delivered_at
                ? { tone: 'well', text: 'last notification delivered' }
                : { tone: 'off', text: 'idle' },
            )}
          />
        {/if}
      </td>
      <td>
        <Name text={notifier.origin} />
        <p>
          <small>
            {FORMATS[notifier.format] ?? notifier.format}, delay {duration(notifier.delay_ms)}{heartbeat
              ? `, heartbeat ${duration(heartbeat)}`
              : ''}
          </small>
        </p>
      </td>
      <td><Time at={delivered_at} only="age" /></td>
      <td>{amount(notifier.open_problems)}</td>
      <td>
        <ActButton act={testNotifier(org_id, notifier)} inRow />
        <ActButton act={setNotifier(org_id, notifier)} inRow />
        <ActButton act={deleteNotifier(org_id, notifier)} inRow />
      </td>
    {/snippet}
  </Table>
</Part>
