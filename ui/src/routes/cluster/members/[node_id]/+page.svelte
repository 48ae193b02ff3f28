<script lang="ts">
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { promoteMember, removeMember, transferLeadership } from '#lib/cluster/acts.ts';
  import { memberState, stopVerdict } from '#lib/cluster/members.ts';
  import Empty from '#lib/components/Empty.svelte';
  import Figure from '#lib/components/Figure.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Id from '#lib/components/Id.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { asSentence, inWords } from '#lib/text/names.ts';
  import { clockTime } from '#lib/text/time.ts';
  import { amount, byteSize, duration } from '#lib/text/units.ts';

  let { params } = $props();
  const isThis = ({ node_id, name }: { node_id: string; name: string }) =>
    [node_id, name].includes(params.node_id);
  const vitals = $derived(read('/cluster/vitals', {}).data?.find(isThis)?.vitals);
</script>

<Loaded source={read('/cluster', {})}>
  {#snippet children(cluster)}
    {const node = $derived(cluster.nodes.find(isThis))}
    {const removed = $derived(cluster.removed.find(isThis))}
    {#if node}
      <Heading title={node.name} about={node.address}>
        <ActButton
          act={node.voter ? transferLeadership(cluster, node) : promoteMember(cluster, node)}
          primary={node.role !== 'follower'}
        /><ActButton act={removeMember(cluster, node)} />
      </Heading>
      {#if node.problem}<Notice tone="bad">{node.problem}</Notice>{/if}
      {#each node.alarms as { code, detail } (code)}
        <Notice tone="bad">
          <strong>{inWords(code)}:</strong>
          {detail}
        </Notice>
      {/each}
      {#if node.stop}
        <Notice tone={node.stop.verdict === 'may_stop' ? 'well' : 'warn'} role="status">
          <strong>{asSentence(stopVerdict(node))}</strong>
          {asSentence(node.stop.reason)}
        </Notice>
      {/if}
      {#if node.reachable}
        <div class="figures">
          <Figure label="Applied index" used={node.applied_index} /><Figure
            label="Replication lag"
            used={node.lag ?? undefined}
            note={node.lag === 1 ? 'entry' : 'entries'}
          /><Figure label="Uptime" used={vitals?.uptime_ms} format={duration} /><Figure
            label="Disk"
            used={vitals ? vitals.disk_total_bytes - vitals.disk_free_bytes : undefined}
            allowed={vitals?.disk_total_bytes}
            format={byteSize}
          />
        </div>
      {/if}
      <div class="columns">
        <Part title="Membership">
          <dl class="panel">
            <dt>Role</dt>
            <dd><State {...memberState(cluster, node)} /></dd>
            <dt>Node ID</dt>
            <dd><Id value={node.node_id} /></dd>
            <dt>Peer address</dt>
            <dd>{node.peer_address}</dd>
            {#if node.state_hash}
              <dt>Term</dt>
              <dd>{node.term}</dd>
              <dt>State hash</dt>
              <dd><Id value={node.state_hash} /></dd>
            {/if}
          </dl>
        </Part>
        {#if vitals}
          <Part title="Host">
            <dl class="panel">
              <dt>Build</dt>
              <dd>{node.build_version}</dd>
              <dt>Cluster versions</dt>
              <dd>{node.supports?.join(' to ')}</dd>
              <dt>Clock offset</dt>
              <dd>
                {typeof vitals.clock_offset_ms === 'number'
                  ? `${amount(vitals.clock_offset_ms)} ms`
                  : 'not measured'}
              </dd>
              <dt>Peer certificate expires</dt>
              <dd><Time at={vitals.peer_certificate_expires_at} absent="no certificate" /></dd>
              <dt>API certificate expires</dt>
              <dd><Time at={vitals.api_certificate_expires_at} absent="no certificate" /></dd>
            </dl>
          </Part>
        {/if}
      </div>
    {:else}
      <Heading title={removed?.name ?? params.node_id} />
      <Empty
        text={removed
          ? `This node was removed at ${clockTime(removed.removed_at)}.`
          : 'The cluster has no such node.'}
      >
        <a href={to`/cluster/audit?action=remove_member`}>View removals in the audit log</a>
      </Empty>
    {/if}
  {/snippet}
</Loaded>
