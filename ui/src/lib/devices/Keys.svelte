<!-- @component The keys that a device has had, newest first. -->
<script lang="ts">
  import type { InFormation } from '#lib/api/routes.ts';
  import Id from '#lib/components/Id.svelte';
  import Name from '#lib/components/Name.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import LastContact from '#lib/devices/LastContact.svelte';
  import { type Device, unlinkKey } from '#lib/devices/presence.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { amount } from '#lib/text/units.ts';

  let { formation, device }: { formation: InFormation; device: Device } = $props();
</script>

<Table
  label="Keys"
  rows={(device.keys ?? []).toReversed()}
  key={({ endpoint_id }) => endpoint_id}
  columns={['Endpoint ID', 'Node ID', 'Certificate', 'Status', 'Last seen', 'Undelivered', '']}
  numeric={['Undelivered']}
  empty=""
>
  {#snippet cells(key)}
    <td><Id value={key.endpoint_id} /></td>
    <td><Name text={key.node_id ?? '–'} /></td>
    <td>{key.certificate ?? '–'}</td>
    <td>
      {key.change ?? 'current'}
      {#if key.changed_at}<Time at={key.changed_at} only="age" />{/if}
    </td>
    <td>
      <LastContact isConnected={key.connected} at={key.last_seen} only="age" />
    </td>
    <td>{amount(key.undelivered)}</td>
    <td>
      {#if key.change && key.change !== 'reissued'}
        <ActButton act={unlinkKey(formation, device, key)} inRow />
      {/if}
    </td>
  {/snippet}
</Table>
