<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import AuditLog from '#lib/audit/AuditLog.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Id from '#lib/components/Id.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Time from '#lib/components/Time.svelte';
  import { ifCurrent } from '#lib/components/tone.ts';
  import LastContact from '#lib/devices/LastContact.svelte';
  import { certificateState, revokeCertificate } from '#lib/devices/certificates.ts';
  import { devicePage } from '#lib/devices/presence.ts';
  import { rightsSummary } from '#lib/devices/rights.ts';
  import { formationName } from '#lib/formations/acts.ts';
  import ActButton from '#lib/forms/ActButton.svelte';

  let { params } = $props();
  const { org_id, app_id, node_id } = $derived(params);
  const source = $derived(read('/orgs/{org_id}/formations/{app_id}/certificates/{node_id}', params));
  const presence = $derived(read('/certificates', {}, { org_id, app_id, name: node_id, limit: 1 }).data?.[0]);
  const audits = $derived(session.may('audit:read', params));
  const admission = $derived(
    audits
      ? read('/orgs/{org_id}/formations/{app_id}/certificates/{node_id}/admission', params).data
      : undefined,
  );
  const connectedSince = $derived(ifCurrent(presence?.connected_since));
</script>

<Heading title={node_id} about="Device in {formationName(params)}">
  {#if source.data}
    {#if !source.data.revoked}
      {#if session.may('formation:read', params)}
        <a class="button" href={devicePage(params, source.data.public_key)}>View contacts</a>
      {/if}
      <ActButton act={revokeCertificate(params, source.data)} />
    {/if}
    <ActButton act={revokeCertificate(params, source.data, true)} />
  {/if}
</Heading>
<Loaded {source}>
  {#snippet children(device)}
    {#if device.revoked}
      <Notice tone="bad">
        Revoked at <Time at={device.revoked_at} />. Its key can never be certified again.
      </Notice>
    {/if}
    <div class="panel columns">
      <dl>
        <dt>State</dt>
        <dd><State {...certificateState(device, connection.now)} /></dd>
        <dt>{connectedSince ? 'Connected since' : 'Last seen'}</dt>
        <dd>
          {#if connectedSince}<Time at={connectedSince} />{:else if presence}<LastContact
              isConnected={presence.connected}
              at={presence.last_seen}
            />{/if}
        </dd>
        <dt>Tier</dt>
        <dd>{rightsSummary(device)}</dd>
        <dt>Issued</dt>
        <dd><Time at={device.issued_at} /></dd>
        <dt>Expires</dt>
        <dd><Time at={device.valid_until} /></dd>
      </dl>
      <dl>
        <dt>Admitted by</dt>
        <dd>
          {admission?.admitted_by ?? device.issued_by}
          <span class="quiet">({device.grounds})</span>
        </dd>
        <dt>Public key</dt>
        <dd><Id value={device.public_key} /></dd>
        <dt>Issuer</dt>
        <dd><Id value={device.issuer} /></dd>
        <dt>Certificate</dt>
        <dd><Id value={device.certificate} /></dd>
        <dt>Serial</dt>
        <dd>{device.serial}, generation {device.generation}</dd>
      </dl>
    </div>
    <p class="quiet">
      <em>Revoke</em>
      disconnects this device and never admits its key again.
      <em>Eject</em>
      also revokes every device whose certificate it signed. Eject a device that was captured.
    </p>
  {/snippet}
</Loaded>
{#if audits}
  <Part title="Audit log">
    <AuditLog {org_id} query={{ app_id, target: `certificate/${org_id}/${app_id}/${node_id}` }} />
  </Part>
{/if}
