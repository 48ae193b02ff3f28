<script lang="ts">
  import { beforeNavigate } from '$app/navigation';
  import { type Snippet, untrack } from 'svelte';
  import { page } from '$app/state';
  import { to } from '#lib/address.ts';
  import { uiIsOutdated } from '#lib/api/build.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { Problem } from '#lib/api/problem.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import { startWatching, togglePause } from '#lib/api/watch.ts';
  import Dialog from '#lib/components/Dialog.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Icon from '#lib/components/Icon.svelte';
  import Name from '#lib/components/Name.svelte';
  import ActHost from '#lib/forms/ActHost.svelte';
  import { acts } from '#lib/forms/acts.svelte.ts';
  import { currentNeeds } from '#lib/overview/needs.ts';
  import { switchZone } from '#lib/preferences.svelte.ts';
  import Menu from '#lib/shell/Menu.svelte';
  import Palette from '#lib/shell/Palette.svelte';
  import SignIn from '#lib/shell/SignIn.svelte';
  import Strips from '#lib/shell/Strips.svelte';
  import { remember } from '#lib/shell/current.ts';
  import { breadcrumbs, destinations } from '#lib/shell/destinations.ts';
  import { handleSingleKey } from '#lib/shell/keys.ts';
  import { withMarks } from '#lib/text/names.ts';
  import { zoneName } from '#lib/text/time.ts';

  let { children }: { children: Snippet } = $props();
  let palette = $state(false);
  const crumbs = $derived(breadcrumbs());
  const pages = $derived(destinations());
  const needed = $derived(currentNeeds().length);
  const motion = $derived.by(() => {
    if (connection.paused) return 'Paused';
    if (connection.lasts(connection.lostSince)) return 'Offline';
    if (connection.lasts(connection.staleSince)) return 'Stale';
    return connection.polling ? 'Every 5 s' : 'Live';
  });

  $effect(() => (connection.ended ? undefined : untrack(startWatching)));
  $effect(() => remember(page.params));

  beforeNavigate((navigation) => {
    const target = navigation.to?.url;
    if (!target || navigation.willUnload || target.pathname === page.url.pathname) return;
    acts.open = undefined;
    // Reload only on a link click: after an action, a secret may be about to be shown.
    if (navigation.type === 'link' && uiIsOutdated()) {
      navigation.cancel();
      location.assign(target);
    }
  });

  function onkeydown(event: KeyboardEvent) {
    if (event.key !== 'k' || !(event.ctrlKey || event.metaKey)) return handleSingleKey(event, pages);
    event.preventDefault();
    palette = !document.querySelector('dialog[open]');
  }
</script>

<svelte:window {onkeydown} />
<svelte:head>
  <title>
    {needed ? `(${needed}) ` : ''}{crumbs
      .slice(-2)
      .map(({ title }) => withMarks(title))
      .reverse()
      .join(' · ')} · peat-gateway
  </title>
</svelte:head>

<!-- After the session has ended, the page keeps its input, but nobody may be watching it, and it no longer learns of erasures. -->
<div style:display={connection.ended ? 'none' : 'contents'}>
  <a class="skip button" href="#content">Skip to content</a>
  <Menu {needed} />
  <header>
    <nav class="grow" aria-label="Breadcrumbs">
      {#each crumbs as { title, href } (href)}<a class="clip" {href}><Name text={title} /></a>{/each}
    </nav>
    <button class="jump" aria-label="Jump to… Ctrl K" onclick={() => (palette = true)}>
      <Icon name="search" />
      <span class="grow wide-only">Jump to…</span>
      <kbd class="wide-only">Ctrl K</kbd>
    </button>
    <button
      aria-label="{motion}: {connection.paused ? 'resume' : 'pause'} updates"
      title={connection.polling
        ? 'The update stream is not arriving; a proxy may be buffering it. Polling every 5 s instead.'
        : 'Pause or resume updates (p)'}
      onclick={togglePause}
    >
      <Icon name={connection.paused ? 'play' : 'pause'} />
      <span class={{ 'wide-only': motion === 'Live' }}>{motion}</span>
    </button>
    <button title="Switch between your time zone and UTC (u)" onclick={switchZone}>{zoneName()}</button>
    <a class="button" href={to`/session`} aria-label="Your session: {session.current?.name}">
      <Icon name="person" />
      <span class="who clip wide-only">{session.current?.name}</span>
    </a>
  </header>
  <main id="content" class="stack" tabindex="-1" aria-busy={acts.settling > 0}>
    <Strips />
    <!-- Recreate the components for each object, so that the previous one's data never shows during loading. -->
    {#key [page.params.org_id, page.params.app_id, page.params.sink_id, page.params.node_id, page.params.device].join('/')}
      <svelte:boundary onerror={(error) => console.error(error)}>
        {@render children()}
        {#snippet failed(error)}
          <Failure problem={Problem.from(error)} retry={() => location.reload()} />
        {/snippet}
      </svelte:boundary>
    {/key}
  </main>
  <ActHost />
  {#if palette && !connection.ended}<Palette onclose={() => (palette = false)} />{/if}
</div>
{#if connection.ended}
  <Dialog title="Your session has ended" isSignIn>
    <p>Sign in again to continue where you left off.</p>
    <SignIn />
  </Dialog>
{/if}

<style>
  .skip {
    position: fixed;
    top: 8px;
    left: 8px;
    z-index: 4;
    &:not(:focus) {
      translate: 0 -64px;
    }
  }
  header {
    position: sticky;
    top: var(--banner);
    z-index: 2;
    display: flex;
    align-items: center;
    gap: 4px;
    height: 48px;
    padding-inline: 16px 8px;
    border-bottom: var(--border);
    background: var(--ground);
  }
  header > :is(button, a) {
    flex: none;
    gap: 6px;
    padding-inline: 8px;
    border-color: transparent;
    color: var(--quiet);
    font-weight: 400;
  }
  nav {
    display: flex;
    font-size: 0.8125rem;
    line-height: 32px;
  }
  nav a {
    color: var(--quiet);
    text-decoration: none;
    &:last-child {
      color: var(--text);
      font-weight: 500;
    }
    &:not(:last-child)::after {
      content: '/' / '';
      margin-inline: 8px;
      color: var(--edge);
    }
  }
  .who {
    max-width: 160px;
  }
  main {
    gap: 20px;
    padding: 20px 16px 136px;
  }
  @media (width < 1100px) {
    nav a:nth-last-child(n + 3) {
      display: none;
    }
    nav a:nth-last-child(2) {
      flex: none;
      max-width: 70%;
    }
  }
  @media (width >= 760px) {
    header,
    main {
      margin-left: 192px;
      padding-inline: max(32px, (100% - 1560px) / 2);
    }
    main {
      padding-block: 24px 72px;
    }
    header > .jump {
      width: 192px;
      margin-right: 8px;
      border-color: var(--line);
      text-align: left;
    }
  }
</style>
