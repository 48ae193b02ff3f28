<script lang="ts">
  import '../app.css';
  import { onMount } from 'svelte';
  import { page } from '$app/state';
  import { session } from '#lib/api/session.svelte.ts';
  import Failure from '#lib/components/Failure.svelte';
  import Icon from '#lib/components/Icon.svelte';
  import { preferences } from '#lib/preferences.svelte.ts';
  import Banner from '#lib/shell/Banner.svelte';
  import Shell from '#lib/shell/Shell.svelte';
  import SignIn from '#lib/shell/SignIn.svelte';

  let { children } = $props();
  onMount(() => void session.start());
  $effect(() => {
    document.documentElement.dataset.theme = preferences.theme.value;
  });
</script>

<Banner />
{#if session.current && page.route.id !== '/login'}
  <Shell>{@render children()}</Shell>
{:else if session.current || session.problem}
  <main class="stack">
    <h1 class="row">
      <span><Icon name="mesh" size={28} /></span>
      peat-gateway
    </h1>
    {#if session.current}
      {@render children()}
    {:else if session.problem?.status === 401}
      <SignIn />
    {:else if session.problem}
      <Failure problem={session.problem} retry={() => session.load()} />
    {/if}
  </main>
{/if}

<svelte:head>
  {#if !session.current}<title>Sign in · peat-gateway</title>{/if}
</svelte:head>

<style>
  main {
    gap: 20px;
    max-width: 400px;
    margin: 16dvh auto 0;
    padding: 20px;
  }
  main:has(:global(.sign-in-notice)) {
    max-width: 680px;
    margin-top: 2dvh;
  }
  span {
    display: flex;
    color: var(--accent);
  }
</style>
