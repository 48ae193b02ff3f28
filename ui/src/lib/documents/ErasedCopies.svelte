<!-- @component What a document's erasure does to the copies that each sink has delivered. -->
<script lang="ts">
  import { invalidateWhere } from '#lib/api/cache.ts';
  import type { Schemas } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import type { Tone } from '#lib/components/tone.ts';

  const POLL_INTERVAL_MS = 2000;
  const STATES: Partial<Record<string, { tone: Tone; text: string }>> = {
    removed: { tone: 'well', text: 'Removed' },
    never_delivered: { tone: 'well', text: 'Never delivered' },
    pending: { tone: 'off', text: 'Pending' },
    blocked: { tone: 'warn', text: 'Blocked' },
    retained: { tone: 'warn', text: 'Retained' },
  };

  let { sinks }: { sinks: Schemas['SinkErasure'][] } = $props();
  const isWaiting = $derived(sinks.some(({ state }) => ['pending', 'blocked'].includes(state)));

  // A sink's progress doesn't count as a change of the document.
  $effect(() => {
    if (!isWaiting) return;
    const isStatus = (path: string) => path.includes('/documents/') && path.endsWith('/status');
    const timer = setInterval(() => invalidateWhere(isStatus), POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  });
</script>

<Table
  label="Copies of the erased document"
  rows={sinks}
  key={({ sink_id }) => sink_id}
  columns={['Sink', 'Copy', 'Explanation']}
  empty="This organization has no sinks."
>
  {#snippet cells({ name, state, explanation })}
    <td><Name text={name} /></td>
    <td><State tone={STATES[state]?.tone ?? 'warn'} text={STATES[state]?.text ?? state} /></td>
    <td>{explanation}</td>
  {/snippet}
</Table>
