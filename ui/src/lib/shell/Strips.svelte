<!-- @component Banners for conditions that affect every page: stale data, no quorum, an expiring session. -->
<script lang="ts">
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import { togglePause } from '#lib/api/watch.ts';
  import Notice from '#lib/components/Notice.svelte';
  import SessionEnd from '#lib/components/SessionEnd.svelte';
  import Time from '#lib/components/Time.svelte';
  import { compareNames } from '#lib/text/names.ts';
  import { clockTime } from '#lib/text/time.ts';

  const cluster = $derived(session.may('cluster:read') ? read('/cluster', {}).data : undefined);
  const missing = $derived(cluster?.nodes.filter(({ reachable }) => !reachable).map(({ name }) => name));
</script>

{#if !isSecureContext}
  <Notice tone="bad">
    This connection uses plain HTTP: your session and all secrets are sent in plaintext.
  </Notice>
{/if}
{#if connection.lasts(connection.lostSince)}
  <Notice tone="bad">
    <strong role="alert">No node is responding.</strong>
    Showing data from <Time at={connection.lostSince} />. Retrying.
  </Notice>
{:else if connection.lasts(connection.staleSince) && cluster?.cluster_id !== null}
  <Notice tone="bad">
    <strong role="alert">The cluster has no quorum.</strong>
    {#if missing?.length}Unreachable: {missing.toSorted(compareNames).join(', ')}.{/if} Showing data from <Time
      at={connection.staleSince}
    /> or earlier. Changes are disabled.
    <a href={to`/help#recovery`}>How to recover</a>
  </Notice>
{:else if connection.paused}
  <Notice tone="off" role="status">
    Paused at {clockTime(connection.now)}.
    {#snippet actions()}
      <button onclick={togglePause}>Resume updates</button>
    {/snippet}
  </Notice>
{/if}
<SessionEnd />
