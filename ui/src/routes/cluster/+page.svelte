<script lang="ts">
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Security from '#lib/cluster/Security.svelte';
  import { addMember, changeSettings, initCluster, joinCluster } from '#lib/cluster/acts.ts';
  import { memberState, membersByName, stopVerdict } from '#lib/cluster/members.ts';
  import Empty from '#lib/components/Empty.svelte';
  import Id from '#lib/components/Id.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import Needs from '#lib/overview/Needs.svelte';
  import { clusterNeeds } from '#lib/overview/needs.ts';
  import { spellOut } from '#lib/text/durations.ts';
  import { amount, byteSize, duration } from '#lib/text/units.ts';

  const needs = $derived(clusterNeeds());
  const settings = read('/cluster/settings', {});
  const allVitals = read('/cluster/vitals', {});
</script>

<Loaded source={read('/cluster', {})}>
  {#snippet children(cluster)}
    {#if !cluster.cluster_id}
      <Empty text="This node is not part of a cluster yet.">
        <div class="row"><ActButton act={initCluster()} /><ActButton act={joinCluster()} /></div>
      </Empty>
    {:else}
      {#if needs.length}<Needs {needs} />{/if}
      {#if cluster.joint}<Notice tone="warn">A membership change is in progress.</Notice>{/if}
      <Part title="Nodes" offers={[addMember(cluster)]}>
        <Table
          label="Nodes"
          rows={membersByName(cluster)}
          key={({ node_id }) => node_id}
          columns={['Node', 'Role', 'Shutdown', 'Build', 'Applied', 'Lag', 'Disk free', 'Uptime']}
          numeric={['Applied', 'Lag', 'Disk free', 'Uptime']}
          empty="No known members."
        >
          {#snippet cells(node)}
            {const vitals = $derived(allVitals.data?.find(({ node_id }) => node_id === node.node_id)?.vitals)}
            <td><a href={to`/cluster/members/${node.node_id}`}>{node.name}</a></td>
            <td><State {...memberState(cluster, node)} /></td>
            <td>{stopVerdict(node)}</td>
            <td>{node.build_version}</td>
            <td>{node.reachable ? amount(node.applied_index) : '–'}</td>
            <td>{typeof node.lag === 'number' ? amount(node.lag) : '–'}</td>
            <td>{vitals ? byteSize(vitals.disk_free_bytes) : '–'}</td>
            <td>{vitals ? duration(vitals.uptime_ms) : '–'}</td>
          {/snippet}
        </Table>
      </Part>
      <div class="columns">
        {#if session.may('settings:read')}
          <Part title="Settings" offers={settings.data && [changeSettings(settings.data)]}>
            <Loaded source={settings}>
              {#snippet children(value)}
                <dl class="panel">
                  <dt>Delivered events</dt>
                  <dd>kept for {spellOut(value.journal_retention_ms)}</dd>
                  <dt>Idempotency keys</dt>
                  <dd>kept for {spellOut(value.idempotency_retention_ms)}</dd>
                  <dt>Upgrades</dt>
                  <dd>finished {value.upgrade === 'auto' ? 'automatically' : 'manually'}</dd>
                </dl>
              {/snippet}
            </Loaded>
          </Part>
          <Security />
        {/if}
        <Part title="Identity">
          <dl class="panel">
            <dt>Cluster ID</dt>
            <dd><Id value={cluster.cluster_id} /></dd>
            <dt>Restored</dt>
            <dd><Time at={cluster.restored?.restored_at} /></dd>
            <dt>Removed nodes</dt>
            <dd>
              {#each cluster.removed as node (node.node_id)}
                <p>
                  {node.name}, <Time at={node.removed_at} />
                </p>
              {:else}
                <span class="quiet">none</span>
              {/each}
            </dd>
          </dl>
        </Part>
      </div>
    {/if}
  {/snippet}
</Loaded>
