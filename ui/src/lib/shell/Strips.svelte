<!-- @component Says what affects every page: old data, no majority, a session that is about to end. -->
<script lang="ts">
  import { to } from '$lib/address';
  import { read } from '$lib/api/cache';
  import { connection } from '$lib/api/connection.svelte';
  import { session } from '$lib/api/session.svelte';
  import { togglePause } from '$lib/api/watch';
  import Notice from '$lib/components/Notice.svelte';
  import SessionEnd from '$lib/components/SessionEnd.svelte';
  import Time from '$lib/components/Time.svelte';
  import { clockTime } from '$lib/text/time';

  const cluster = $derived(session.may('cluster:read') ? read('/cluster', {}).data : undefined);
  const missing = $derived(cluster?.nodes.filter(({ reachable }) => !reachable).map(({ name }) => name));
</script>

{#if !isSecureContext}
  <Notice tone="bad">This is plain HTTP: your session and all secrets travel in clear.</Notice>
{/if}
{#if connection.lasts(connection.lostSince)}
  <Notice tone="bad">
    <strong role="alert">No node answers.</strong>
    What you see is from <Time at={connection.lostSince} />. The page keeps trying.
  </Notice>
{:else if connection.lasts(connection.staleSince) && cluster?.cluster_id !== null}
  <Notice tone="bad">
    <strong role="alert">The cluster has no majority.</strong>
    {#if missing?.length}Missing: {missing.toSorted().join(', ')}.{/if} What you see is from <Time
      at={connection.staleSince}
    /> or earlier, and nothing can be changed.
    <a href={to`/help#recovery`}>How to recover</a>
  </Notice>
{:else if connection.paused}
  <Notice tone="off" role="status">
    Paused at {clockTime(connection.now)}.
    {#snippet actions()}
      <button onclick={togglePause}>Go live</button>
    {/snippet}
  </Notice>
{/if}
<SessionEnd />
