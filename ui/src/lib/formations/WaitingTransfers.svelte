<!-- @component Warns of peat-node's file transfers that wait for the gateway. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Notice from '#lib/components/Notice.svelte';
  import { commandLine } from '#lib/text/shell.ts';
  import { counted } from '#lib/text/units.ts';

  let { org_id, app_id }: InFormation = $props();
  const count = $derived(
    session.may('document:read', { org_id, app_id })
      ? read('/orgs/{org_id}/formations/{app_id}/waiting-transfers', { org_id, app_id }).data?.length
      : 0,
  );
</script>

{#if count}
  <Notice tone="warn">
    {counted(count, 'file transfer waits', 'file transfers wait')} for the gateway, which doesn't fetch files. peat-node
    rejects new transfers while four are unfinished. Set
    <code>PEAT_NODE_ATTACHMENT_QUEUE_WHEN_FULL=true</code>
    on the senders. To list the transfers, run
    <code>{commandLine('formation transfers', [app_id], { org: org_id })}</code>
    .
  </Notice>
{/if}
