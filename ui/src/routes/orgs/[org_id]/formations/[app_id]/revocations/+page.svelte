<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import Id from '#lib/components/Id.svelte';
  import Name from '#lib/components/Name.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { revokeCertificate } from '#lib/devices/certificates.ts';
  import ActButton from '#lib/forms/ActButton.svelte';

  let { params } = $props();
</script>

<p class="quiet">
  A revoked device can't connect again with its key. <em>Eject</em>
  also revokes every device whose certificate it signed.
</p>
<Table
  label="Revocations"
  listing={{ noun: 'revocation', sorts: { Device: 'node_id', Revoked: 'revoked_at', By: 'revoked_by' } }}
  source={read('/orgs/{org_id}/formations/{app_id}/revocations', params, listQuery())}
  key={({ public_key }) => public_key}
  columns={['Device', 'Revoked', 'By', 'Reason', 'Key', '']}
  empty="No revoked certificates."
>
  {#snippet cells(revocation)}
    <td><Name text={revocation.node_id} /></td>
    <td><Time at={revocation.revoked_at} /></td>
    <td><Name text={revocation.revoked_by} /></td>
    <td>
      <Name text={revocation.ejected_with ? `ejected with ${revocation.ejected_with}` : revocation.reason} />
    </td>
    <td><Id value={revocation.public_key} /></td>
    <td><ActButton act={revokeCertificate(params, revocation, true)} inRow /></td>
  {/snippet}
</Table>
