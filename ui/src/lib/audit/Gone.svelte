<!-- @component Placeholder for an object that does not exist. Shows who deleted it. -->
<script lang="ts">
  import { to } from '#lib/address.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import AuditLog from '#lib/audit/AuditLog.svelte';
  import { readAudit } from '#lib/audit/log.ts';
  import Empty from '#lib/components/Empty.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Time from '#lib/components/Time.svelte';
  import { inWords } from '#lib/text/names.ts';

  let { kind, org_id, id }: { kind: 'organization' | 'formation' | 'sink'; org_id: string; id?: string } =
    $props();
  const query = $derived({
    target: [kind, org_id, id].filter(Boolean).join('/'),
    action: `delete_${kind}`,
    result: 'done',
  });
  const entry = $derived(session.may('audit:read', { org_id }) && readAudit(org_id, query).data?.[0]);
</script>

<Heading title={id ?? org_id} />
{#if entry}
  <Notice tone="off">
    {entry.actor.principal} deleted this {inWords(kind)} at <Time at={entry.timestamp_ms} />.
  </Notice><AuditLog {org_id} {query} />
{:else}
  <Empty text="This {inWords(kind)} doesn't exist, or you don't have permission to view it.">
    <a href={to`/orgs`}>View organizations</a>
  </Empty>
{/if}
