<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Filter from '#lib/components/Filter.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Tabs from '#lib/components/Tabs.svelte';
  import { accessTabs } from '#lib/shell/tabs.ts';

  let { children } = $props();
  const organizations = $derived(
    read('/orgs', {})
      .data?.filter((organization) => session.may('access:read', organization))
      .map(({ org_id }) => org_id) ?? [],
  );
</script>

<Heading title="Access" about="Roles and permissions. Anything that no role allows is denied.">
  {#if organizations.length > (session.may('access:read') ? 0 : 1)}
    <Filter
      name="org_id"
      label="Scope"
      choices={[['', session.may('access:read') ? 'the platform' : 'your organization'], ...organizations]}
    />
  {/if}
</Heading>
<Tabs label="Access" tabs={accessTabs()} />
{@render children()}
