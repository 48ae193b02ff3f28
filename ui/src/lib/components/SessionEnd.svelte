<!-- @component Warns that the session is about to end. A form shows it too, because a dialog covers the page. -->
<script lang="ts">
  import { connection } from '$lib/api/connection.svelte';
  import { session } from '$lib/api/session.svelte';
  import Notice from '$lib/components/Notice.svelte';
  import { clockTime } from '$lib/text/time';

  const WARNING_MS = 120_000;
  const idleUntil = $derived(session.current?.idle_until ?? Infinity);
  const expiresAt = $derived(session.current?.expires_at ?? Infinity);
</script>

{#if expiresAt - connection.now < WARNING_MS}
  <Notice tone="warn" role="alert">
    Your session ends at {clockTime(expiresAt)}. What you have typed is kept while you sign in again.
  </Notice>
{:else if idleUntil - connection.now < WARNING_MS}
  <Notice tone="warn" role="alert">
    Without use, your session ends at {clockTime(idleUntil)}.
    {#snippet actions()}
      <button type="button" onclick={() => session.stay()}>Stay</button>
    {/snippet}
  </Notice>
{/if}
