<script lang="ts">
  import { param, pickParams } from '$lib/address';
  import { read } from '$lib/api/cache';
  import { connection } from '$lib/api/connection.svelte';
  import Filter from '$lib/components/Filter.svelte';
  import Name from '$lib/components/Name.svelte';
  import State from '$lib/components/State.svelte';
  import Table from '$lib/components/Table.svelte';
  import Time from '$lib/components/Time.svelte';
  import {
    certificateState,
    devicePage,
    issueCertificate,
    registerCertificate,
  } from '$lib/devices/certificates';
  import { rightsSummary } from '$lib/devices/rights';
  import ActButton from '$lib/forms/ActButton.svelte';
  import { DAY_MS } from '$lib/text/units';

  let { params } = $props();
  const source = $derived(
    read(
      '/certificates',
      {},
      {
        org_id: params.org_id,
        app_id: params.app_id,
        ...pickParams('name'),
        expiring_within_ms: param('show') ? 7 * DAY_MS : undefined,
      },
    ),
  );
</script>

<div class="row filters">
  <Filter name="name" label="Name prefix" /><Filter
    name="show"
    label="Show"
    choices={[
      ['', 'all'],
      ['ending', 'expiring within a week'],
    ]}
  />
  <span class="grow wide-only"></span>
  <div class="row">
    <ActButton act={registerCertificate(params)} /><ActButton act={issueCertificate(params)} />
  </div>
</div>
<Table
  label="Devices"
  {source}
  key={({ node_id }) => node_id}
  filters={['name', 'show']}
  columns={['Device', 'Certificate', 'Last seen', 'Tier', 'Issued by', 'Expires']}
  empty="No devices have a certificate yet. Devices get one when they enroll."
>
  {#snippet cells(device)}
    <td><a href={devicePage(params, device.node_id)}><Name text={device.node_id} /></a></td>
    <td><State {...certificateState(device, connection.now)} /></td>
    <td>
      {#if device.connected}
        <State tone="well" text="connected" />
      {:else}
        <Time at={device.last_seen} only="age" />
      {/if}
    </td>
    <td>{rightsSummary(device)}</td>
    <td><Name text={device.issued_by} /></td>
    <td><Time at={device.valid_until} only="age" /></td>
  {/snippet}
</Table>
