<script lang="ts">
  import { param, pickParams } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Filter from '#lib/components/Filter.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import LastContact from '#lib/devices/LastContact.svelte';
  import {
    certificateState,
    certificatePage,
    issueCertificate,
    registerCertificate,
  } from '#lib/devices/certificates.ts';
  import { rightsSummary } from '#lib/devices/rights.ts';
  import { formationPage } from '#lib/formations/acts.ts';
  import { DAY_MS, amount, counted } from '#lib/text/units.ts';

  let { params } = $props();
  const source = $derived(
    read(
      '/certificates',
      {},
      {
        org_id: params.org_id,
        app_id: params.app_id,
        ...pickParams('name'),
        ...listQuery(),
        expiring_within_ms: param('show') ? 7 * DAY_MS : undefined,
      },
    ),
  );
  const peers = $derived(
    session.may('formation:read', params)
      ? read('/orgs/{org_id}/formations/{app_id}/peers', params).data
      : undefined,
  );
  const backlogs = $derived(new Map(peers?.map((peer) => [peer.endpoint_id, peer.documents_behind])));
  const uncertified = $derived(peers?.filter(({ node_id }) => !node_id).length);
</script>

<Part title="Certificates" offers={[registerCertificate(params), issueCertificate(params)]}>
  <Table
    label="Certificates"
    listing={{
      noun: 'device',
      sorts: {
        Device: 'node_id',
        Certificate: 'state',
        'Last seen': 'last_seen',
        Tier: 'tier',
        'Issued by': 'issued_by',
        Expires: 'valid_until',
      },
      shows: [
        ['connected:true', 'with a connection'],
        ['connected:false', 'without a connection'],
        ['state:valid', 'valid'],
        ['state:expired', 'expired'],
        ['state:revoked', 'revoked'],
      ],
    }}
    {source}
    key={({ node_id }) => node_id}
    filters={['name', 'show']}
    columns={['Device', 'Certificate', 'Last seen', 'Lag (documents)', 'Tier', 'Issued by', 'Expires']}
    numeric={['Lag (documents)']}
    empty="No devices have a certificate yet. Devices get one when they enroll."
  >
    {#snippet cells(device)}
      <td><a href={certificatePage(params, device.node_id)}><Name text={device.node_id} /></a></td>
      <td><State {...certificateState(device, connection.now)} /></td>
      <td>
        <LastContact isConnected={device.connected} at={device.last_seen} only="age" />
      </td>
      <td>
        {const backlog = $derived(backlogs.get(device.public_key))}
        {#if typeof backlog !== 'number'}
          <span class="quiet">unknown</span>
        {:else if device.connected}
          {amount(backlog)}
        {:else}
          <span class="quiet">{amount(backlog)} when last seen</span>
        {/if}
      </td>
      <td>{rightsSummary(device)}</td>
      <td><Name text={device.issued_by} /></td>
      <td><Time at={device.valid_until} only="age" /></td>
    {/snippet}
    {#snippet controls()}
      <Filter
        name="show"
        label="Expires"
        choices={[
          ['', 'any time'],
          ['ending', 'within a week'],
        ]}
      />
    {/snippet}
  </Table>
</Part>
{#if uncertified}
  <p class="quiet">
    Not listed: {counted(uncertified, 'device')} without a certificate. See
    <a href="{formationPage(params)}/devices">all devices</a>
    .
  </p>
{/if}
