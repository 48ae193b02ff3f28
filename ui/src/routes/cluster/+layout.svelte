<script lang="ts">
  import { page } from '$app/state';
  import { read } from '#lib/api/cache.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import { majoritySummary } from '#lib/cluster/members.ts';
  import Heading from '#lib/components/Heading.svelte';
  import Tabs from '#lib/components/Tabs.svelte';
  import { clusterTabs } from '#lib/shell/tabs.ts';

  let { children } = $props();
  const cluster = $derived(session.may('cluster:read') ? read('/cluster', {}).data : undefined);
</script>

{#if !page.params.node_id}
  <Heading
    title="Cluster"
    about={cluster?.cluster_id
      ? `Version ${cluster.version} · ${majoritySummary(cluster)}`
      : "The gateway's own nodes"}
  />
  <Tabs label="Cluster" tabs={clusterTabs()} />
{/if}
{@render children()}
