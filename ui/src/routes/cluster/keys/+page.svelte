<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { moveSecrets } from '#lib/cluster/acts.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { asSentence, compareNames } from '#lib/text/names.ts';
  import { amount, counted } from '#lib/text/units.ts';
</script>

<Loaded source={read('/cluster/keys', {})}>
  {#snippet children({ sealing, configured, problems, rewrap, nodes })}
    {#each problems as problem (problem)}
      <Notice tone="bad">
        <p>{asSentence(problem)}</p>
        <p>
          Running formations and sinks continue. Operations that encrypt a new secret wait for the key
          provider.
        </p>
      </Notice>
    {/each}
    {#if rewrap?.failure}
      <Notice tone="bad">
        Failed to rewrap {counted(rewrap.failed, 'secret')}: {rewrap.failure}
      </Notice>
    {/if}
    <Part title="Encryption key" offers={[moveSecrets('rewrap', sealing), moveSecrets('rotate', configured)]}>
      <dl class="panel">
        <dt>Active</dt>
        <dd><code>{sealing}</code></dd>
        <dt>Configured</dt>
        <dd>
          <code>{configured}</code>
          {#if configured !== sealing}<State tone="warn" text="becomes active after rotation" />{/if}
        </dd>
        <dt>Last rewrap</dt>
        <dd>
          <Time at={rewrap?.began_at} />
          {#if rewrap}
            <p>
              {rewrap.state}, {amount(rewrap.looked_at)} of {amount(rewrap.total)} processed
            </p>
            {#if !rewrap.finished_at}
              <progress aria-label="Rewrap" value={rewrap.looked_at} max={rewrap.total}></progress>
            {/if}
          {/if}
        </dd>
      </dl>
    </Part>
    <Part title="Keys by node">
      <Table
        label="Keys by node"
        rows={nodes.toSorted((one, other) => compareNames(one.name, other.name))}
        key={({ node_id }) => node_id}
        columns={['Node', 'Active key', 'Keys']}
        empty="No known members."
      >
        {#snippet cells({ name, keys })}
          <td>{name}</td>
          <td>
            {#if keys.includes(sealing)}
              <State tone="well" text="present" />
            {:else}
              <State tone="warn" text={keys.length ? 'missing' : 'not reported yet'} />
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
            empty="No encrypted secrets yet."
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
