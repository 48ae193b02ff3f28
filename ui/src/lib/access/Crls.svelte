<!-- @component The state of a certificate provider's revocation lists on each node. -->
<script lang="ts">
  import { type Provider, deleteCrl, groupCrls, importCrl, readCrls } from '#lib/access/crls.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';

  let { provider }: { provider: Provider } = $props();
</script>

<Part title="Revocation lists" offers={[importCrl(provider)]}>
  <Loaded source={readCrls(provider)}>
    {#snippet children({ nodes })}
      {const lists = $derived(groupCrls(nodes))}
      {#each nodes as { node, problem, crls }, position (position)}
        {#if problem}
          <p><State tone="warn" text="{node}: {problem}" /></p>
        {:else if lists.length && !crls.length}
          <p class="quiet">{node} has no CRLs yet.</p>
        {/if}
      {/each}
      {#each lists as { crl: { source, issuer, detail, ok, crl_id }, holders }, index (index)}
        <div>
          <p>
            <Name text={issuer ?? 'Unknown CA'} />
            <span class="quiet">(<Name text={source} />)</span>
            {#if crl_id}<ActButton act={deleteCrl(provider, crl_id)} inRow />{/if}
          </p>
          <p><State tone={ok ? 'well' : 'bad'} text="On {holders.join(', ')}: this list {detail}" /></p>
        </div>
      {:else}
        <p class="quiet">No CRLs have been imported or downloaded yet.</p>
      {/each}
    {/snippet}
  </Loaded>
</Part>
