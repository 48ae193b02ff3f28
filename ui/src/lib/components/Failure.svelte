<script lang="ts">
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { Problem } from '#lib/api/problem.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Id from '#lib/components/Id.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import { asSentence } from '#lib/text/names.ts';

  let { problem, retry }: { problem: Problem; retry?: () => void } = $props();
  const cluster = $derived(
    problem.needsUpgrade && session.may('cluster:read') ? read('/cluster', {}).data : undefined,
  );
  const older = $derived(
    cluster?.nodes
      .filter(({ supports }) => supports && supports[1] < (cluster.upgrade?.to ?? 0))
      .map(({ name }) => name)
      .sort()
      .join(', '),
  );
</script>

<Notice tone={problem.status === 403 ? 'off' : 'bad'} role="alert">
  <p>{asSentence(problem.message)}</p>

  {#if problem.needsUpgrade}
    <p>
      Upgrade {older || 'every node'} and finish the upgrade to use this feature.
      <a href={to`/cluster`}>View nodes</a>
    </p>
  {/if}
  {#if problem.requestId}
    <small>
      <code>{problem.code}</code>
      · request <Id value={problem.requestId} />
    </small>
  {/if}
  {#snippet actions()}
    {#if retry && problem.status !== 403}
      <button type="button" onclick={retry}>Try again</button>
    {/if}
  {/snippet}
</Notice>
