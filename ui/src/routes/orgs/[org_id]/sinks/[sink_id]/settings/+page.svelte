<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Id from '#lib/components/Id.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Part from '#lib/components/Part.svelte';
  import Time from '#lib/components/Time.svelte';
  import Decoding from '#lib/sinks/Decoding.svelte';
  import { DELIVERY_FIELDS, deleteSink, destinationFields, seekSink, sinkValues } from '#lib/sinks/acts.ts';
  import { defaultSetting } from '#lib/sinks/destination.ts';
  import { inWords } from '#lib/text/names.ts';

  let { params } = $props();
  const credentials = $derived(read('/orgs/{org_id}/sinks/{sink_id}/credentials', params).data);
</script>

<Loaded source={read('/orgs/{org_id}/sinks/{sink_id}', params)}>
  {#snippet children(sink)}
    {const values = $derived(sinkValues(sink))}
    <Part title="Settings" offers={[seekSink(sink), deleteSink(sink)]}>
      <dl class="panel">
        <dt>ID</dt>
        <dd><Id value={sink.sink_id} /></dd>
        {#each [...destinationFields(values.kind), ...DELIVERY_FIELDS] as { name, label, kind, placeholder } (name)}
          <dt>
            {label}
          </dt>
          <dd class={{ quiet: !values[name] }}>
            {kind === 'check'
              ? values[name]
                ? 'yes'
                : 'no'
              : values[name] ||
                defaultSetting(name, values) ||
                (name === 'kinds' ? 'all' : (placeholder ?? 'all'))}
          </dd>
        {/each}
        <dt>Credentials</dt>
        <dd>
          {#if credentials}
            {credentials.fields.map(inWords).join(', ') || 'none'}{#if credentials.set_at}, set <Time
                at={credentials.set_at}
              />{/if}
          {/if}
        </dd>
        <dt>Changed</dt>
        <dd><Time at={sink.changed_at} absent="unknown" /> {sink.changed_by && `by ${sink.changed_by}`}</dd>
      </dl>
    </Part>
    <Decoding
      org_id={params.org_id}
      sink_id={params.sink_id}
      redacts={!!sink.redact || !!sink.options?.keep_fields?.length}
    />
  {/snippet}
</Loaded>
