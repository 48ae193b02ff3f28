<script lang="ts">
  import { pickParams, to } from '$lib/address';
  import { read } from '$lib/api/cache';
  import { urlOf } from '$lib/api/routes';
  import { session } from '$lib/api/session.svelte';
  import Filter from '$lib/components/Filter.svelte';
  import Heading from '$lib/components/Heading.svelte';
  import Tabs from '$lib/components/Tabs.svelte';

  let { children } = $props();
  const organizations = $derived(
    read('/orgs', {})
      .data?.filter((organization) => session.may('access:read', organization))
      .map(({ org_id }) => org_id) ?? [],
  );
  const tab = (path: string) => urlOf(to`/access` + path, {}, pickParams('org_id'));
</script>

<Heading title="Access" about="Roles and permissions. Anything that no role allows is denied.">
  {#if organizations.length > 1}
    <Filter
      name="org_id"
      label="Scope"
      choices={[['', session.may('access:read') ? 'the platform' : 'your organization'], ...organizations]}
    />
  {/if}
</Heading>
<Tabs
  label="Access"
  tabs={[
    ['People', tab('')],
    ['API tokens', tab('/tokens')],
    ['Sessions', tab('/sessions')],
    ['Roles', tab('/roles')],
    ['Identity providers', tab('/idps'), 'idp:read'],
    ['Check access', tab('/check')],
  ]}
/>
{@render children()}
