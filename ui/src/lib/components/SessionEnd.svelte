<!-- @component Warns that the session is about to expire. Forms show it too, as dialogs cover the page. -->
<script lang="ts">
  import { connection } from '#lib/api/connection.svelte.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Notice from '#lib/components/Notice.svelte';
  import { clockTime } from '#lib/text/time.ts';

  const WARNING_MS = 120_000;
  const idleUntil = $derived(session.idleUntil ?? Infinity);
  const expiresAt = $derived(session.current?.expires_at ?? Infinity);
</script>

{#if expiresAt - connection.now < WARNING_MS}
  <Notice tone="warn" role="alert">
    Your session expires at {clockTime(expiresAt)}. Your input is kept while you sign in again.
  </Notice>
{:else if idleUntil - connection.now < WARNING_MS}
  <Notice tone="warn" role="alert">
    Your session expires at {clockTime(idleUntil)} due to inactivity.
    {#snippet actions()}
      <button type="button" onclick={() => session.stay()}>Stay signed in</button>
    {/snippet}
  </Notice>
{/if}
