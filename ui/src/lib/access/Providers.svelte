<script lang="ts">
  import Crls from '#lib/access/Crls.svelte';
  import {
    PROVIDER_KINDS,
    certificateUrls,
    changeProvider,
    checkProvider,
    createProvider,
    deleteProvider,
    toggleProvider,
  } from '#lib/access/providers.ts';
  import Scim from '#lib/access/Scim.svelte';
  import { read } from '#lib/api/cache.ts';
  import Code from '#lib/components/Code.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { inWords } from '#lib/text/names.ts';

  let { org_id }: { org_id?: string } = $props();
</script>

<Part title="Identity providers" offers={[createProvider(org_id)]}>
  <Table
    label="Identity providers"
    source={org_id ? read('/orgs/{org_id}/idps', { org_id }) : read('/access/idps', {})}
    key={({ idp_id }) => idp_id}
    columns={['Provider', 'State', 'Kind', 'Used for', 'Changed by']}
    empty="No providers yet. Add OpenID Connect, SAML or client certificates so that people sign in and devices enroll with their own identities."
  >
    {#snippet cells(provider)}
      <td>
        <Name text={provider.display_name} />
        <span class="quiet">({provider.provider})</span>
      </td>
      <td>
        <State tone={provider.enabled ? 'well' : 'off'} text={provider.enabled ? 'enabled' : 'disabled'} />
      </td>
      <td>{PROVIDER_KINDS[provider.kind] ?? provider.kind}</td>
      <td>{provider.used_for.join(', ')}</td>
      <td>{provider.from_configuration ? 'node configuration' : provider.changed_by}</td>
    {/snippet}
    {#snippet details(provider)}
      {#each Object.entries(provider.urls) as [name, url] (name)}
        {#if url}
          <Code label="URL for {inWords(name)}" text={url} />
        {/if}
      {/each}
      {#each certificateUrls(provider) as [key, url] (key)}
        <Code label="URL for the certificate of key {key}" text={url} />
      {/each}
      <div class="row">
        <ActButton act={checkProvider(provider)} />
        {#if !provider.from_configuration}
          <ActButton act={changeProvider(provider)} /><ActButton act={toggleProvider(provider)} /><ActButton
            act={deleteProvider(provider)}
          />
        {/if}
      </div>
      {#if provider.used_for.includes('people')}<Scim {provider} />{/if}
      {#if provider.kind === 'certificate'}<Crls {provider} />{/if}
    {/snippet}
  </Table>
</Part>
