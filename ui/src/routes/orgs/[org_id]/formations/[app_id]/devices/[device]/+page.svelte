<script lang="ts">
  import { invalidateWhere, read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Heading from '#lib/components/Heading.svelte';
  import Id from '#lib/components/Id.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import Contacts from '#lib/devices/Contacts.svelte';
  import Keys from '#lib/devices/Keys.svelte';
  import Labels from '#lib/devices/Labels.svelte';
  import LastContact from '#lib/devices/LastContact.svelte';
  import UnitPanel from '#lib/devices/UnitPanel.svelte';
  import { certificatePage, certificateState } from '#lib/devices/certificates.ts';
  import { editLabels, removeDevice } from '#lib/devices/labels.ts';
  import { hasConnection } from '#lib/devices/paths.ts';
  import {
    deviceName,
    expectDevice,
    isMuted,
    mute,
    presenceState,
    replaceDevice,
    toggleRetired,
    unmute,
  } from '#lib/devices/presence.ts';
  import { readWithUnits } from '#lib/devices/units.ts';
  import { documentPage } from '#lib/documents/address.ts';
  import { readMatches } from '#lib/documents/matches.ts';
  import { formationName, formationPage } from '#lib/formations/acts.ts';
  import { dismissOutstanding, qualityOf } from '#lib/formations/links.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { shortId, withMarks } from '#lib/text/names.ts';
  import { TIME_UNITS, amount, byteSize, counted, exactQuantity } from '#lib/text/units.ts';

  const DOCUMENTS_PER_PAGE = 20;
  /** Each query is a scan, so it doesn't follow every change. */
  const DOCUMENTS_POLL_MS = 10_000;

  let { params } = $props();
  const { source, unitProblem } = $derived(
    readWithUnits(params, (units) =>
      read('/orgs/{org_id}/formations/{app_id}/devices/{device}', params, { units }),
    ),
  );
  const callsign = $derived(source.data?.unit?.callsign);
  const readsDocuments = $derived(session.may('document:read', params));
  // A node ID may also be derived from the shared key, without a certificate.
  const isCertified = $derived(
    !!source.data?.endpoint_id && source.data.keys?.at(-1)?.certificate !== 'none',
  );
  const certificate = $derived.by(() => {
    const [{ org_id, app_id }, node_id] = [params, source.data?.node_id];
    return node_id && isCertified
      ? read('/orgs/{org_id}/formations/{app_id}/certificates/{node_id}', { org_id, app_id, node_id }).data
      : undefined;
  });

  $effect(() => {
    const timer = setInterval(() => invalidateWhere((path) => path.endsWith('/query')), DOCUMENTS_POLL_MS);
    return () => clearInterval(timer);
  });
</script>

<Heading
  title={source.data ? deviceName(source.data) : params.device.replace(/^[0-9a-f]{64}$/, shortId)}
  about="{callsign ? `${withMarks(callsign)}, a device` : 'Device'} in {formationName(params)}"
>
  {#if source.data}<ActButton act={editLabels(params, source.data)} />{/if}
  {#if source.data?.endpoint_id}
    <ActButton act={expectDevice(params, source.data)} />
    <ActButton act={(isMuted(source.data) ? unmute : mute)(params, source.data)} />
    <ActButton act={replaceDevice(params, source.data)} />
    <ActButton act={toggleRetired(params, source.data)} />
  {/if}
  {#if source.data?.listed}<ActButton act={removeDevice(params, source.data)} />{/if}
</Heading>
<Loaded {source}>
  {#snippet children(device)}
    {const { link, outstanding_documents: outstanding } = $derived(device)}
    {const keys = $derived(device.keys ?? [])}
    {const undelivered = $derived(keys.reduce((sum, key) => sum + key.undelivered, 0))}
    {const isDismissible = $derived(
      device.outstanding && keys.some((key) => key.undelivered && !key.connected),
    )}
    {#if device.excess_traffic_since}
      <Notice tone="warn">
        Since <Time at={device.excess_traffic_since} />, this link has carried far more traffic than the
        device's changes explain. Look for polling on the device, or give it a budget.
      </Notice>
    {/if}
    <div class="panel columns">
      <dl>
        <dt>State</dt>
        <dd>
          <State {...presenceState(device)} />
          {#if device.explanation}<small>({device.explanation})</small>{/if}
          {#if device.retired && device.state !== 'retired'}<small>(retired once it disconnects)</small>{/if}
        </dd>
        <dt>Since</dt>
        <dd><Time at={device.since} absent="–" /></dd>
        <dt>Last contact</dt>
        <dd>
          <LastContact isConnected={hasConnection(device)} at={device.last_contact} />
        </dd>
        <dt>Contact interval</dt>
        <dd>
          {exactQuantity(device.interval_ms, TIME_UNITS) || 'none'}
          {#if device.interval_ms}<small>
              ({device.has_own_interval ? 'its own' : "a selector's or the formation's"})
            </small>{/if}
        </dd>
        <dt>Muted until</dt>
        <dd><Time at={device.muted_until} absent="not muted" /></dd>
      </dl>
      <dl>
        {#if device.labels}
          <dt>Labels</dt>
          <dd><Labels formation={params} labels={device.labels} /></dd>
        {/if}
        <dt>Endpoint ID</dt>
        <dd>
          {#if device.endpoint_id}<Id value={device.endpoint_id} />{:else}none until it enrolls{/if}
        </dd>
        {#if session.may('certificate:read', params)}
          <dt>Certificate</dt>
          <dd>
            {#if device.node_id && isCertified}
              {#if certificate}<State {...certificateState(certificate, connection.now)} />{/if}
              <a href={certificatePage(params, device.node_id)}>View or revoke</a>
            {:else}
              none
            {/if}
          </dd>
        {/if}
        {#if link}
          <dt>Address</dt>
          <dd>{link.addresses.join(', ') || 'unknown'}</dd>
          <dt>Link</dt>
          <dd>{qualityOf(link)}</dd>
          <dt>Traffic</dt>
          <dd>{byteSize(link.received_bytes)} received, {byteSize(link.sent_bytes)} sent</dd>
        {/if}
        {#if device.hourly_budget_bytes}
          <dt>Budget</dt>
          <dd>{byteSize(device.hourly_budget_bytes)} per hour</dd>
        {/if}
      </dl>
    </div>
    {#if device.unit}
      <UnitPanel formation={params} unit={device.unit} />
    {:else if unitProblem}
      <Notice tone="warn">Failed to load its callsign and position: {unitProblem.message}</Notice>
    {/if}
    {#if keys.length > 1}
      <Part title="Keys" about="Each key has its own certificate and its own revocation.">
        <Keys formation={params} {device} />
      </Part>
    {/if}
    <Part
      title="Contacts"
      about="By the hour, for up to seven days. The round-trip time is the highest of each hour."
    >
      <Contacts contacts={device.contacts} />
    </Part>
    <Part
      title="Outstanding documents"
      offers={link && isDismissible ? [dismissOutstanding(params, link)] : []}
    >
      <p class="quiet">
        {device.outstanding
          ? `The gateway still needs ${counted(device.outstanding, 'document')} from this device.`
          : 'The gateway knows of no document that it still needs from this device.'}
        {#if undelivered > (device.outstanding ?? 0)}
          Its revoked keys never delivered {counted(undelivered - (device.outstanding ?? 0), 'document')}.
        {/if}
        {#if outstanding.length && outstanding.length < undelivered}
          The list names {amount(outstanding.length)} of them.
        {/if}
      </p>
      {#if outstanding.length}
        <Table
          label="Outstanding documents"
          rows={outstanding}
          key={(key) => key}
          columns={['Document']}
          empty=""
        >
          {#snippet cells(key)}<td><Name text={key} /></td>{/snippet}
        </Table>
      {/if}
    </Part>
    {#if readsDocuments}
      {const name = $derived(JSON.stringify(device.node_id ?? device.endpoint_id))}
      {const filter = $derived(`@sender eq ${name} or @id eq ${name}`)}
      <Part
        title="Documents"
        about="Those whose latest version this device sent, as their writer or as a relay, and those named after it."
      >
        <Table
          label="Documents"
          source={readMatches(params, {
            filter,
            fields: 'name',
            sort: '-@modified',
            limit: DOCUMENTS_PER_PAGE,
          })}
          key={({ doc_id }) => doc_id}
          columns={['Document', 'Changed']}
          numeric={['Changed']}
          empty="No documents from this device."
        >
          {#snippet cells({ doc_id, last_modified })}
            <td><a href={documentPage(params, doc_id)}><Name text={doc_id} /></a></td>
            <td class="quiet"><Time at={last_modified} only="age" /></td>
          {/snippet}
        </Table>
        <p><a href={urlOf(`${formationPage(params)}/query`, {}, { filter })}>Open as a query</a></p>
      </Part>
    {/if}
  {/snippet}
</Loaded>
