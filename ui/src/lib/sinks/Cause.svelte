<!-- @component Why a sink is not running: since when, what is blocked, the preceding change, and advice. -->
<script lang="ts">
  import { page } from '$app/state';
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import type { Schemas } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import { actionPhrase, readAudit } from '#lib/audit/log.ts';
  import Copy from '#lib/components/Copy.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Time from '#lib/components/Time.svelte';
  import { readableResponse } from '#lib/sinks/responses.ts';
  import { type Sink, sinkName, sinkState } from '#lib/sinks/states.ts';
  import { asSentence } from '#lib/text/names.ts';
  import { clockTime, isoTime } from '#lib/text/time.ts';
  import { DAY_MS, amount, counted } from '#lib/text/units.ts';

  let { sink, status }: { sink: Sink; status: Schemas['SinkStatus'] } = $props();
  const { tone, phrase } = $derived(sinkState(status.state));
  const since = $derived(status.since);
  const change = $derived(
    since && session.may('audit:read', sink)
      ? readAudit(sink.org_id, {
          target: `sink/${sink.org_id}/${sink.sink_id}`,
          action: 'create_sink,update_sink,seek_sink',
          result: 'done',
          from: since - DAY_MS,
          until: since + 1,
          limit: 1,
        }).data?.[0]
      : undefined,
  );
  const cursor = $derived(read('/orgs/{org_id}/sinks/{sink_id}/cursor', sink).data);
  const ticket = $derived(
    [
      `Sink ${sinkName(sink)} (${sink.org_id}/${sink.sink_id}) ${phrase}${since ? ` since ${isoTime(since)}` : ''}`,
      status.reason,
      `${counted(status.dead_letters, 'dead letter')}, ${counted(status.behind_events, 'event')} behind`,
      status.advice,
      page.url.href,
    ]
      .filter(Boolean)
      .join('\n'),
  );
</script>

<Notice {tone}>
  <p>
    <strong>This sink {phrase}</strong>
    {#if since}since <Time at={since} />{/if}
  </p>
  {#if status.reason}<p>{asSentence(readableResponse(sink, status.reason))}</p>{/if}
  {#if status.dead_letters}
    <p>
      {counted(status.dead_letters, 'event')} dead-lettered for {counted(
        status.documents_waiting,
        'document',
      )}. {status.state === 'refusing' ? 'Delivery continues for all other documents.' : ''}
    </p>
  {/if}
  {#if status.next_try_at}
    <p>
      Next attempt at {clockTime(status.next_try_at)}. {status.off_at
        ? `If no attempt succeeds, the sink is turned off at ${clockTime(status.off_at)}.`
        : ''}
    </p>
  {/if}
  {#if status.state === 'paused' && cursor}
    <p>
      Delivery will resume from event {amount(cursor.acknowledged + 1)}.
    </p>
  {/if}
  {#if status.advice}<p>{asSentence(status.advice)}</p>{/if}
  {#if change}
    <p>
      Shortly before, at {clockTime(change.timestamp_ms)}, {change.actor.principal}
      {actionPhrase(change.action, 'this')}.
      <a href={to`/orgs/${sink.org_id}/sinks/${sink.sink_id}/history?open=${change.number}`}>
        View the change
      </a>
    </p>
  {/if}
  {#snippet actions()}<Copy text={ticket} label="Copy for a ticket" />{/snippet}
</Notice>
