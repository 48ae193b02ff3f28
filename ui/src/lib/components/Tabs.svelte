<!-- @component Links to the parts of a page. Parts that the person may not read are left out. -->
<script lang="ts">
  import { page } from '$app/state';
  import { session } from '#lib/api/session.svelte.ts';
  import type { Tab } from '#lib/shell/tabs.ts';

  let {
    label,
    tabs,
    current,
    minor = false,
  }: {
    label: string;
    tabs: Tab[];
    current?: string;
    /** The tabs divide one tab of the row above. */
    minor?: boolean;
  } = $props();
  const shown = $derived(
    tabs.filter(
      ([, , permission]) =>
        !permission ||
        (page.params.org_id ? session.may(permission, page.params) : session.maySomewhere(permission)),
    ),
  );
  const active = $derived(
    current ?? shown.findLast(([, href]) => page.url.pathname.startsWith(href.split('?')[0]))?.[1],
  );
</script>

<nav class={{ minor }} aria-label={label} data-sveltekit-reset="false">
  {#each shown as [text, href] (href)}
    <a {href} aria-current={href === active ? 'page' : undefined}>
      {text}
    </a>
  {/each}
</nav>

<style>
  nav {
    display: flex;
    flex-wrap: wrap;
    column-gap: 20px;
    margin-top: -8px;
    border-bottom: var(--border);
    @media (width < 1100px) {
      column-gap: 14px;
    }
  }
  a {
    align-content: center;
    min-height: max(36px, var(--target));
    margin-bottom: -1px;
    padding-bottom: 2px;
    color: var(--quiet);
    font-weight: 500;
    text-decoration: none;
  }
  a:hover {
    color: var(--text);
  }
  a[aria-current] {
    padding-bottom: 0;
    border-bottom: 2px solid var(--accent);
    color: var(--text);
  }
  .minor {
    gap: 4px;
    border: 0;
    a {
      min-height: calc(var(--target) - 4px);
      margin: 0;
      padding: 0 10px;
      border: 0;
      border-radius: var(--radius);
      font-size: 0.8125rem;
    }
    a[aria-current] {
      outline: 1px solid transparent;
      background: var(--accent-ground);
    }
    a[aria-current]:focus-visible {
      outline: 2px solid var(--accent);
    }
  }
</style>
