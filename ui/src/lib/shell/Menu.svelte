<!-- @component The main menu: a sidebar, or on a phone a bar whose last button opens the other entries. -->
<script lang="ts">
  import { afterNavigate } from '$app/navigation';
  import { page } from '$app/state';
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Icon from '#lib/components/Icon.svelte';
  import FormationSwitch from '#lib/shell/FormationSwitch.svelte';
  import { currentFormation } from '#lib/shell/current.ts';
  import { destinations } from '#lib/shell/destinations.ts';
  import { deviceTabs } from '#lib/shell/tabs.ts';
  import { amount } from '#lib/text/units.ts';

  /** The number of problems that need attention. */
  let { needed }: { needed: number } = $props();
  let more = $state<HTMLElement>();
  const entries = $derived(destinations());
  const current = $derived.by(() => {
    const formation = currentFormation();
    const tabs = formation ? deviceTabs(formation) : [];
    const path = tabs.some(([, href]) => page.url.pathname.startsWith(href)) ? tabs[0][1] : page.url.pathname;
    return (
      entries
        .toSorted((one, other) => other.href.length - one.href.length)
        .find(({ href }) => (href === to`/` ? page.route.id === '/' : path.startsWith(href))) ??
      entries.find(({ name }) => name === 'Organizations' && page.route.id === '/orgs')
    );
  });
  const waiting = $derived(
    (session.maySomewhere('enrollment:read') && read('/enrollments/counts', {}).data?.waiting) || 0,
  );

  const close = () => more?.togglePopover(false);
  afterNavigate(close);
</script>

<!-- An open popover would cover the sidebar that it is part of. -->
<svelte:window onresize={() => more?.previousElementSibling?.checkVisibility() || close()} />

{#snippet links(isEveryday: boolean)}
  {#each entries.filter((entry) => 'everyday' in entry === isEveryday) as entry (entry.name)}
    <a href={entry.href} class={entry.icon} aria-current={entry === current ? 'page' : undefined}>
      <Icon name={entry.icon} size={18} />
      {entry.name}
      {#if entry.name === 'Overview' && needed}<b class="needed">{amount(needed)}</b>{/if}
      {#if entry.name === 'Inbox' && waiting}<b>{amount(waiting)}</b>{/if}
    </a>
  {/each}
{/snippet}

<nav aria-label="Main">
  <p class="wide-only">
    <span><Icon name="mesh" size={20} /></span>
    peat-gateway
  </p>
  <div class="wide-only"><FormationSwitch /></div>
  {@render links(true)}
  <button popovertarget="more" class={{ current: current && !('everyday' in current) }}>
    <Icon name="more" size={18} />
    More
    {#if waiting}<b>{amount(waiting)}</b>{/if}
  </button>
  <div id="more" popover bind:this={more}>
    <div class="narrow-only"><FormationSwitch /></div>
    {@render links(false)}
  </div>
</nav>

<style>
  nav {
    position: fixed;
    z-index: 2;
    display: flex;
    background: var(--raised);
  }
  a,
  button {
    position: relative;
    display: flex;
    align-items: center;
    gap: 10px;
    min-height: max(34px, var(--target));
    padding-inline: 12px;
    border-radius: var(--radius);
    color: var(--quiet);
    font-weight: 500;
    text-decoration: none;
  }
  a:hover {
    color: var(--text);
  }
  a[aria-current],
  button.current {
    outline: 1px solid transparent;
    background: var(--accent-ground);
    color: var(--accent);
  }
  :is(a, button):focus-visible {
    outline: 2px solid var(--accent);
  }
  b {
    margin-left: auto;
    padding-inline: 6px;
    outline: 1px solid transparent;
    border-radius: 10px;
    background: var(--accent);
    color: var(--ground);
    font-size: 0.6875rem;
  }
  .needed {
    background: var(--warn);
  }
  @media (width >= 760px) {
    nav {
      inset: var(--banner) auto 0 0;
      flex-direction: column;
      gap: 2px;
      width: 192px;
      padding: 0 8px 12px;
      overflow-y: auto;
      border-right: var(--border);
    }
    p {
      display: flex;
      align-items: center;
      gap: 8px;
      min-height: 48px;
      margin-bottom: 12px;
      padding-inline: 11px;
      font-size: 0.9375rem;
      font-weight: 600;
    }
    span {
      display: flex;
      color: var(--accent);
    }
    button,
    .narrow-only {
      display: none;
    }
    #more {
      all: unset;
      display: flex;
      flex: 1 0 auto;
      flex-direction: column;
      gap: 2px;
      margin-top: 8px;
      padding-top: 10px;
      border-top: var(--border);
    }
    .help {
      margin-top: auto;
    }
  }
  @media (width < 760px) {
    nav {
      inset: auto 0 0;
      border-top: var(--border);
    }
    nav > :is(a, button) {
      flex: 1 1 auto;
      flex-direction: column;
      gap: 2px;
      padding: 10px 0;
      border: 0;
      border-radius: 0;
      font-size: 0.625rem;
      b {
        position: absolute;
        top: 3px;
        left: 55%;
      }
    }
    button:not(.current) {
      background: none;
    }
    #more {
      inset: auto 8px 62px auto;
      width: 232px;
      max-height: calc(100dvh - 72px - var(--banner));
      padding: 8px;
      border: 1px solid var(--edge);
      border-radius: 10px;
      background: var(--raised);
    }
  }
</style>
