<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import Heading from '#lib/components/Heading.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import OrganizationTable from '#lib/organizations/OrganizationTable.svelte';
  import { createOrganization } from '#lib/organizations/acts.ts';
</script>

<Heading title="Organizations" about="Each has its own formations, sinks, quotas and audit log.">
  <ActButton act={createOrganization()} primary />
</Heading>
<OrganizationTable
  source={read('/orgs', {}, listQuery())}
  listing={{ noun: 'organization', sorts: { Organization: 'org_id' } }}
/>
