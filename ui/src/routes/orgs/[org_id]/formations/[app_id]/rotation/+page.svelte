<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Code from '#lib/components/Code.svelte';
  import Id from '#lib/components/Id.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { formationPage } from '#lib/formations/acts.ts';
  import {
    confirmDevices,
    finishRotation,
    setRenewalGrace,
    startRotation,
  } from '#lib/formations/rotation.ts';
  import { commandLine } from '#lib/text/shell.ts';
  import { amount, counted, duration } from '#lib/text/units.ts';

  /** Maximum number of devices that are listed. Those that are waiting come first. */
  const LISTED_MAX = 200;

  let { params } = $props();
</script>

<Loaded source={read('/orgs/{org_id}/formations/{app_id}/rotation', params)}>
  {#snippet children(rotation)}
    {const { in_progress, moved, waiting } = $derived(rotation)}
    <Part
      title="Secret and authority"
      offers={[
        ...(rotation.unconfirmed ? [confirmDevices(params, rotation)] : []),
        ...(in_progress ? [finishRotation(params, rotation)] : []),
        startRotation(params, rotation),
      ]}
    >
      {#if rotation.started_at}
        <p>
          <State
            tone={in_progress ? 'warn' : 'well'}
            text={in_progress ? 'The old credentials still work.' : 'The old credentials no longer work.'}
          />
          <Name text={rotation.started_by ?? ''} /> started the rotation <Time at={rotation.started_at} />.
          {amount(moved)} of {counted(moved + waiting, 'device')} moved.
        </p>
        <Table
          label="Devices in the rotation"
          rows={rotation.devices.slice(0, LISTED_MAX)}
          key={({ endpoint_id }) => endpoint_id}
          columns={['Device', 'State', 'Last seen', 'Endpoint ID']}
          empty="No devices to show."
        >
          {#snippet cells(device)}
            <td><Name text={device.node_id ?? '–'} /></td>
            <td>
              {#if device.moved}
                <State tone="well" text="moved" />
              {:else if device.unconfirmed}
                <State tone="warn" text="needs a confirmation" />
              {:else}
                <State tone="warn" text={device.renews ? 'moves when it renews' : 'needs new settings'} />
              {/if}
            </td>
            <td><Time at={device.last_seen} /></td>
            <td><Id value={device.endpoint_id} /></td>
          {/snippet}
        </Table>
        {#if rotation.devices.length > LISTED_MAX}
          <Code
            label="List all devices"
            text={commandLine('formation rotation', [params.app_id], { org: params.org_id })}
          />
        {/if}
        {#if rotation.secret}
          <p class="quiet">
            peat-node's endpoint ID changes with the secret, and so does the gateway's.
            <a href="{formationPage(params)}/connect">Connect a device</a>
            shows the new settings.
          </p>
        {/if}
      {:else}
        <p class="quiet">
          Never rotated. A revoked device still has the formation's secret, so rotate it after a device is
          lost.
        </p>
      {/if}
    </Part>
  {/snippet}
</Loaded>
<Loaded source={read('/orgs/{org_id}/formations/{app_id}/renewal-grace', params)}>
  {#snippet children({ grace_ms })}
    <Part title="Expired certificates" offers={[setRenewalGrace(params)]}>
      <p class="quiet">
        {grace_ms
          ? `A device can renew for ${duration(grace_ms)} after its certificate has expired. After that, it`
          : 'A device that returns with an expired certificate'} becomes a pending enrollment.
      </p>
    </Part>
  {/snippet}
</Loaded>
