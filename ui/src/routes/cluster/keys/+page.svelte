<script lang="ts">
  import { read } from '$lib/api/cache';
  import { moveSecrets } from '$lib/cluster/acts';
  import Loaded from '$lib/components/Loaded.svelte';
  import Notice from '$lib/components/Notice.svelte';
  import Part from '$lib/components/Part.svelte';
  import State from '$lib/components/State.svelte';
  import Table from '$lib/components/Table.svelte';
  import Time from '$lib/components/Time.svelte';
  import { asSentence } from '$lib/text/names';
  import { amount, counted } from '$lib/text/units';
</script>

<Loaded source={read('/cluster/keys', {})}>
  {#snippet children({ sealing, configured, problems, rewrap, nodes })}
    {#each problems as problem (problem)}
      <Notice tone="bad">
        <p>{asSentence(problem)}</p>
        <p>Meshes and sinks that run go on. What needs a new secret sealed waits for the provider.</p>
      </Notice>
    {/each}
    {#if rewrap?.failure}
      <Notice tone="bad">
        {counted(rewrap.failed, 'secret')} could not be re-wrapped: {rewrap.failure}
      </Notice>
    {/if}
    <Part title="Sealing key" offers={[moveSecrets('rewrap', sealing), moveSecrets('rotate', configured)]}>
      <dl class="panel">
        <dt>Seals now</dt>
        <dd><code>{sealing}</code></dd>
        <dt>Configured</dt>
        <dd>
          <code>{configured}</code>
          {#if configured !== sealing}<State tone="warn" text="seals once you rotate" />{/if}
        </dd>
        <dt>Last re-wrap</dt>
        <dd>
          <Time at={rewrap?.began_at} />
          {#if rewrap}
            <p>
              {rewrap.state}, {amount(rewrap.looked_at)} of {amount(rewrap.total)} looked at
            </p>
            {#if !rewrap.finished_at}
              <progress aria-label="Re-wrap" value={rewrap.looked_at} max={rewrap.total}></progress>
            {/if}
          {/if}
        </dd>
      </dl>
    </Part>
    <Part title="Keys of each node">
      <Table
        label="Keys of each node"
        rows={nodes.toSorted((one, other) => one.name.localeCompare(other.name))}
        key={({ node_id }) => node_id}
        columns={['Node', 'Sealing key', 'Keys']}
        empty="No member is known."
      >
        {#snippet cells({ name, keys })}
          <td>{name}</td>
          <td>
            {#if keys.includes(sealing)}
              <State tone="well" text="has it" />
            {:else}
              <State tone="warn" text={keys.length ? 'lacks it' : 'has not said yet'} />
            {/if}
          </td>
          <td><code>{keys.join(', ')}</code></td>
        {/snippet}
      </Table>
    </Part>
    <Part title="Keys in use">
      <Loaded source={read('/cluster/keys/in-use', {})}>
        {#snippet children(inUse)}
          <Table
            label="Keys in use"
            rows={Object.entries(inUse)}
            key={([key]) => key}
            columns={['Key', 'Secrets']}
            numeric={['Secrets']}
            empty="Nothing is sealed yet."
          >
            {#snippet cells([key, count])}
              <td><code>{key}</code></td>
              <td>{amount(count)}</td>
            {/snippet}
          </Table>
        {/snippet}
      </Loaded>
    </Part>
  {/snippet}
</Loaded>
