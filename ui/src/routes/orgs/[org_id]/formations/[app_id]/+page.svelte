<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Figure from '#lib/components/Figure.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import Time from '#lib/components/Time.svelte';
  import { ifCurrent } from '#lib/components/tone.ts';
  import Completeness from '#lib/formations/Completeness.svelte';
  import FurtherSettings from '#lib/formations/FurtherSettings.svelte';
  import Links from '#lib/formations/Links.svelte';
  import WaitingTransfers from '#lib/formations/WaitingTransfers.svelte';
  import { MESH_ACCESS, POLICIES, changeFormation, formationPage } from '#lib/formations/acts.ts';
  import { counted, duration } from '#lib/text/units.ts';

  let { params } = $props();
  const formation = $derived(read('/orgs/{org_id}/formations/{app_id}', params).data);
  const use = $derived(
    read('/orgs/{org_id}/usage', params).data?.by_formation.find(({ app_id }) => app_id === params.app_id),
  );
  const presence = $derived(read('/orgs/{org_id}/formations/{app_id}/presence', params).data);
</script>

<div class="figures">
  <Figure label="Connected" used={ifCurrent(use?.connected)} /><Figure
    label="Waiting for approval"
    used={use?.waiting}
  /><Figure label="Devices" {...use?.certificates} /><Figure label="Documents" {...use?.documents} />
</div>
{#if formation?.status === 'active' && (presence?.silent || presence?.lost_since)}
  <Notice tone="warn">
    {presence.silent
      ? `${counted(presence.silent, 'device is', 'devices are')} silent.`
      : 'No device is connected.'}
    <a href="{formationPage(params)}/devices{presence.silent ? '?filter=state:silent' : ''}">View devices</a>
  </Notice>
{/if}
{#if formation?.status === 'active'}<Completeness org_id={params.org_id} app_id={params.app_id} />{/if}
<WaitingTransfers org_id={params.org_id} app_id={params.app_id} />
{#if formation}
  {const { mesh_access, certificate_validity_ms, shares_secret } = $derived(formation.enrollment)}
  <Part title="Settings" offers={[changeFormation(formation)]}>
    <div class="panel columns">
      <dl>
        <dt>Policy</dt>
        <dd>{POLICIES[formation.enrollment_policy] ?? formation.enrollment_policy}</dd>
        <dt>Accepts changes from</dt>
        <dd>{MESH_ACCESS[mesh_access] ?? mesh_access}</dd>
        <dt>Certificates</dt>
        <dd>{certificate_validity_ms ? `valid for ${duration(certificate_validity_ms)}` : 'never expire'}</dd>
        <dt>Secret</dt>
        <dd>{shares_secret ? 'shared with enrolled devices' : 'kept by the gateway'}</dd>
        {#if formation.enrollment.adopts_certificates}
          <dt>Earlier certificates</dt>
          <dd>adopted on first contact</dd>
        {/if}
        {#if formation.enrollment.unsigned_until}
          <dt>Unsigned enrollment until</dt>
          <dd><Time at={formation.enrollment.unsigned_until} /></dd>
        {/if}
      </dl>
      <dl>
        <dt>Address</dt>
        <dd>
          {formation.mesh_addresses.join(', ') ||
            (formation.mesh_port ? `UDP port ${formation.mesh_port}` : 'not known yet')}
          {#if formation.shared_port}(shared port){/if}
        </dd>
        <dt>Static peers</dt>
        <dd>{formation.static_peers.join(', ') || 'none'}</dd>
        <dt>Created</dt>
        <dd><Time at={formation.created_at} /></dd>
        <dt>Changed by</dt>
        <dd>{formation.changed_by ?? 'unknown'}</dd>
      </dl>
    </div>
  </Part>
{/if}
<Links org_id={params.org_id} app_id={params.app_id} />
<FurtherSettings org_id={params.org_id} app_id={params.app_id} />
