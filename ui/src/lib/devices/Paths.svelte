<!-- @component Draws which devices reach the gateway directly and which through others. Large groups are collapsed. -->
<script lang="ts">
  import { SvelteSet } from 'svelte/reactivity';
  import { read } from '#lib/api/cache.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import Current from '#lib/components/Current.svelte';
  import Empty from '#lib/components/Empty.svelte';
  import Icon from '#lib/components/Icon.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import { hasConnection, pathsOf } from '#lib/devices/paths.ts';
  import { type Device, deviceName, devicePage, presenceState } from '#lib/devices/presence.ts';
  import { shortId } from '#lib/text/names.ts';
  import { amount, counted } from '#lib/text/units.ts';

  /** Maximum number of devices per group, and of relays, before the user expands them. */
  const DEVICES_MAX = 12;
  const RELAYS_MAX = 5;

  let { org_id, app_id }: InFormation = $props();
  const formation = $derived({ org_id, app_id });
  const source = $derived(read('/orgs/{org_id}/formations/{app_id}/devices', formation));
  const expanded = new SvelteSet<string>();
</script>

{#snippet chip(device: Device)}
  {const { tone, text } = $derived(presenceState(device))}
  <a class="chip" href={devicePage(formation, device.endpoint_id)} title={text}>
    <State {tone} />
    <span class="clip"><Name text={deviceName(device)} /></span>
    <small class={{ unseen: device.state !== 'silent' }}>{text}</small>
  </a>
{/snippet}

{#snippet toggle(id: string, more: string)}
  <button
    class="plain"
    aria-expanded={expanded.has(id)}
    onclick={() => expanded.delete(id) || expanded.add(id)}
  >
    {expanded.has(id) ? 'Show fewer' : more}
  </button>
{/snippet}

{#snippet group(id: string, title: string, devices: Device[])}
  <div class="group">
    <small>{title}: {counted(devices.length, 'device')}</small>
    <div class="chips">
      {#each expanded.has(id) ? devices : devices.slice(0, DEVICES_MAX) as device (device.endpoint_id)}
        {@render chip(device)}
      {/each}
      {#if devices.length > DEVICES_MAX}
        {@render toggle(id, `${amount(devices.length - DEVICES_MAX)} more`)}
      {/if}
    </div>
  </div>
{/snippet}

<Part
  title="Paths to the gateway"
  about="As far as we know: a device counts as relayed if a document whose key names it arrived from another device. There may be more hops."
>
  <Current>
    <Loaded {source}>
      {#snippet children(devices)}
        <Loaded source={read('/orgs/{org_id}/formations/{app_id}/relays', formation)}>
          {#snippet children(relays)}
            {const { direct, relayed, unreached } = $derived(pathsOf(devices, relays))}
            {#if direct.length || relayed.length || unreached.length}
              <div class="panel">
                <strong class="chip"><Icon name="cluster" />Gateway</strong>
                <ul>
                  {#if direct.length}<li>{@render group('direct', 'Connected directly', direct)}</li>{/if}
                  {#each expanded.has('relays') ? relayed : relayed.slice(0, RELAYS_MAX) as { via, relay, devices } (via)}
                    {const name = $derived(relay ? deviceName(relay) : shortId(via))}
                    <li class={{ broken: !relay || !hasConnection(relay) }}>
                      {#if relay}{@render chip(relay)}{:else}<span class="chip">{name}</span>{/if}
                      <ul><li>{@render group(via, 'Through this relay', devices)}</li></ul>
                    </li>
                  {/each}
                  {#if relayed.length > RELAYS_MAX}
                    <li>{@render toggle('relays', counted(relayed.length - RELAYS_MAX, 'more relay'))}</li>
                  {/if}
                  {#if unreached.length}
                    <li class="broken">
                      {@render group('unreached', 'Not connected, and no known relay', unreached)}
                    </li>
                  {/if}
                </ul>
              </div>
            {:else}
              <Empty text="No device has been in contact, other than retired ones." />
            {/if}
          {/snippet}
        </Loaded>
      {/snippet}
    </Loaded>
  </Current>
  {#if source.hasMore}
    <p class="quiet">
      Only the first {amount(source.data?.length ?? 0)} devices are drawn.
      <button class="plain" onclick={() => source.more()}>Draw more</button>
    </p>
  {/if}
</Part>

<style>
  ul {
    margin-left: 14px;
    padding: 0;
    list-style: none;
  }
  li {
    position: relative;
    padding: 10px 0 0 24px;
  }
  /* The trunk, which ends at the last branch, and the branch. */
  li::before,
  li::after {
    position: absolute;
    left: 0;
    content: '';
  }
  li::before {
    top: 0;
    bottom: 0;
    border-left: 2px solid var(--edge);
  }
  li:last-child::before {
    height: 25px;
  }
  li::after {
    top: 23px;
    width: 24px;
    border-top: 2px solid var(--edge);
  }
  .broken::after {
    border-top-style: dotted;
  }
  .group {
    width: fit-content;
    max-width: 100%;
    padding: 4px 8px 8px;
    border: var(--border);
    border-radius: var(--radius);
    background: var(--raised);
  }
  .chips {
    display: flex;
    flex-wrap: wrap;
    gap: 4px;
    margin-top: 4px;
  }
  .chip {
    position: relative;
    display: flex;
    align-items: center;
    gap: 6px;
    width: fit-content;
    max-width: min(100%, 280px);
    min-height: calc(var(--target) - 4px);
    padding-inline: 8px;
    border: 1px solid var(--edge);
    border-radius: var(--radius);
    background: var(--ground);
    font-size: 0.8125rem;
    text-decoration: none;
  }
  .chip small {
    flex: none;
  }
</style>
