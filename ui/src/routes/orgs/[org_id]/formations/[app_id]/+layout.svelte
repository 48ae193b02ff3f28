<script lang="ts">
  import { page } from '$app/state';
  import { read } from '#lib/api/cache.ts';
  import Gone from '#lib/audit/Gone.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Tabs from '#lib/components/Tabs.svelte';
  import Time from '#lib/components/Time.svelte';
  import { deleteFormation, formationPage, showCredentials, toggleFormation } from '#lib/formations/acts.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { deviceTabs, formationTabs } from '#lib/shell/tabs.ts';

  let { params, children: content } = $props();
  const base = $derived(formationPage(params));
  const isAboutDevices = $derived(deviceTabs(params).some(([, href]) => href === page.url.pathname));
</script>

{#if page.params.node_id || page.params.device}
  {@render content()}
{:else}
  <Loaded source={read('/orgs/{org_id}/formations/{app_id}', params)}>
    {#snippet children(formation)}
      <Heading title={formation.app_id} about="Formation in {formation.org_id} · mesh ID {formation.mesh_id}">
        {#if page.url.pathname === base}
          <ActButton act={toggleFormation(formation)} /><ActButton
            act={showCredentials(formation)}
          /><ActButton act={deleteFormation(formation)} />
        {/if}
      </Heading>
      <Tabs
        label="Formation"
        current={isAboutDevices ? `${base}/devices` : undefined}
        tabs={formationTabs(params)}
      />
      {#if isAboutDevices}<Tabs label="Devices" tabs={deviceTabs(params)} minor />{/if}
      {#if formation.status === 'suspended'}
        <Notice tone="warn">
          Suspended: no changes are received from this formation. Last changed <Time
            at={formation.changed_at}
            absent="before the last upgrade"
          />.
        </Notice>
      {/if}
      {@render content()}
    {/snippet}
    {#snippet gone()}<Gone kind="formation" org_id={params.org_id} id={params.app_id} />{/snippet}
  </Loaded>
{/if}
