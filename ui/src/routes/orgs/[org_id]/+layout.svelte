<script lang="ts">
  import { page } from '$app/state';
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import Gone from '#lib/audit/Gone.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Tabs from '#lib/components/Tabs.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { changeOrganization, deleteOrganization } from '#lib/organizations/acts.ts';
  import { organizationTabs } from '#lib/shell/tabs.ts';

  let { params, children: content } = $props();
  const base = $derived(to`/orgs/${params.org_id}`);
</script>

{#if page.params.app_id || page.params.sink_id}
  {@render content()}
{:else}
  <Loaded source={read('/orgs/{org_id}', params)}>
    {#snippet children(organization)}
      <Heading title={organization.display_name} about="Organization {organization.org_id}">
        {#if page.url.pathname === base}
          <ActButton act={changeOrganization(organization)} /><ActButton
            act={deleteOrganization(organization)}
          />
        {/if}
      </Heading>
      <Tabs label="Organization" tabs={organizationTabs(params.org_id)} />
      {@render content()}
    {/snippet}
    {#snippet gone()}<Gone kind="organization" org_id={params.org_id} />{/snippet}
  </Loaded>
{/if}
