<script lang="ts">
  import { page } from '$app/state';
  import { to } from '$lib/address';
  import { read } from '$lib/api/cache';
  import { session } from '$lib/api/session.svelte';
  import Icon from '$lib/components/Icon.svelte';
  import { destinations } from '$lib/shell/destinations';
  import { amount } from '$lib/text/units';

  const entries = $derived(destinations());
  const current = $derived(
    entries.findLast(({ href }) =>
      href === to`/` ? page.route.id === '/' : page.url.pathname.startsWith(href),
    ) ?? entries.find(({ href }) => href.startsWith(`${page.url.pathname}/`)),
  );
  const waiting = $derived(
    session.maySomewhere('enrollment:read') && read('/enrollments/counts', {}).data?.waiting,
  );
</script>

<nav aria-label="Main">
  <p class="wide-only">
    <span><Icon name="mesh" size={20} /></span>
    peat-gateway
  </p>
  {#each entries as entry (entry.name)}
    <a href={entry.href} class={entry.icon} aria-current={entry === current ? 'page' : undefined}>
      <Icon name={entry.icon} size={18} />
      {entry.name}
      {#if entry.name === 'Inbox' && waiting}<b>{amount(waiting)}</b>{/if}
    </a>
  {/each}
</nav>

<style>
  nav {
    position: fixed;
    z-index: 2;
    display: flex;
    background: var(--raised);
  }
  a {
    position: relative;
    display: flex;
    align-items: center;
    color: var(--quiet);
    font-weight: 500;
    text-decoration: none;
  }
  a:hover {
    color: var(--text);
  }
  a[aria-current] {
    outline: 1px solid transparent;
    background: var(--accent-ground);
    color: var(--accent);
  }
  a:focus-visible {
    outline: 2px solid var(--accent);
  }
  b {
    padding-inline: 6px;
    outline: 1px solid transparent;
    border-radius: 10px;
    background: var(--accent);
    color: var(--ground);
    font-size: 0.6875rem;
  }
  @media (width >= 760px) {
    nav {
      inset: 0 auto 0 0;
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
    a {
      gap: 10px;
      min-height: max(34px, var(--target));
      padding-inline: 12px;
      border-radius: var(--radius);
    }
    b {
      margin-left: auto;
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
    a {
      flex: 1 1 auto;
      flex-direction: column;
      gap: 2px;
      padding-block: 10px;
      font-size: 0.625rem;
    }
    b {
      position: absolute;
      top: 3px;
      left: 55%;
    }
  }
</style>
