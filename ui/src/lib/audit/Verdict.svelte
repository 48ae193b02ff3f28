<!-- @component The result of verifying the displayed entries in this browser. -->
<script lang="ts">
  import { onMount } from 'svelte';
  import { type AuditEntry, chainFault } from '#lib/audit/chain.ts';
  import { type Testimony, forgetChain, witnessChain } from '#lib/audit/witness.ts';
  import Notice from '#lib/components/Notice.svelte';
  import State from '#lib/components/State.svelte';
  import { clockTime } from '#lib/text/time.ts';
  import { counted } from '#lib/text/units.ts';

  let { org_id, entries, filtered }: { org_id?: string; entries?: AuditEntry[]; filtered: boolean } =
    $props();
  let checked = $state<{ count: number; fault?: string }>();
  let testimony = $state<Testimony>();

  $effect(() => {
    if (!crypto.subtle || !entries) return;
    let current = true;
    const count = entries.length;
    void chainFault(entries, filtered).then((fault) => {
      if (current) checked = { count, fault };
    });
    return () => (current = false);
  });

  // If the comparison fails, the page makes no claim about the last visit.
  const witness = async () => (testimony = await witnessChain(org_id).catch(() => undefined));
  onMount(() => void witness());
</script>

{#if testimony?.same === false}
  <Notice tone="bad" role="alert">
    <strong>This log differs from the one that this browser saw at {clockTime(testimony.seenAt)}.</strong>
    Entry {testimony.number} is missing or has a different hash. Unless the cluster was restored or replaced, the
    log was rewritten.
    {#snippet actions()}
      <button
        onclick={() => {
          forgetChain(org_id);
          void witness();
        }}
      >
        Trust this log
      </button>
    {/snippet}
  </Notice>
{/if}
{#if checked?.fault}
  <Notice tone="bad" role="alert">
    <strong>{checked.fault}</strong>
    Export the log and compare it with a forwarded copy.
  </Notice>
{:else if !crypto.subtle}
  <State tone="off" text="Not verified: browsers compute hashes only over HTTPS." />
{:else if checked?.count}
  <State
    tone="well"
    text="{counted(checked.count, 'entry', 'entries')} verified in this browser{filtered
      ? ''
      : ', with no gaps'}{testimony?.same
      ? `; consistent with the log seen at ${clockTime(testimony.seenAt)}`
      : ''}"
  />
{/if}
