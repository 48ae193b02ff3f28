<script lang="ts">
  import { page } from '$app/state';
  import { onMount } from 'svelte';
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { Problem } from '#lib/api/problem.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Failure from '#lib/components/Failure.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Field from '#lib/forms/Field.svelte';
  import { preferences } from '#lib/preferences.svelte.ts';
  import { ROOT } from '#lib/root.ts';

  const WRONG_TOKEN = new Problem(
    401,
    'unauthenticated',
    'This token is not valid. Check that you pasted all of it, or ask an administrator for a new one.',
  );

  let token = $state('');
  let organization = $state(
    page.params.org_id ?? (preferences.signInOrganization.value || preferences.organization.value),
  );
  let problem = $state.raw<Problem>();
  let busy = $state(false);
  /** The ID of the notice that the user has accepted. */
  let accepted = $state<string>();
  const id = $props.id();
  const platform = read('/session/methods', {});
  const notice = $derived(platform.data?.notice);
  const methods = $derived(read('/session/methods', {}, { org_id: organization.trim() }));
  const findsNone = $derived(
    !!organization.trim() &&
      (methods.problem || methods.data?.providers.length === platform.data?.providers.length),
  );
  // If a page is already open, sign in through a popup, so that the page keeps its state.
  const returnTo = $derived(
    (connection.ended ? to`/login?window=1` : page.url.pathname + page.url.search).slice(ROOT.length),
  );

  // The banner keeps this response in the cache, so it may be old by the time a session ends.
  onMount(() => void platform.refresh());

  function openWindow(event: MouseEvent & { currentTarget: HTMLAnchorElement }) {
    if (!connection.ended) return;
    event.preventDefault();
    window.open(event.currentTarget.href, '_blank', 'popup,width=520,height=680');
  }

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    busy = true;
    // A header can't carry other characters, and no token has them.
    const failure = /^[ -~]+$/.test(token.trim())
      ? await session.signIn(token.trim(), accepted).then(() => undefined, Problem.from)
      : WRONG_TOKEN;
    // The gateway's advice about the Authorization header is for programs.
    problem = failure?.subcode === 'unknown_credential' ? WRONG_TOKEN : failure;
    if (failure?.code === 'notice_not_accepted') {
      await platform.refresh();
      // The current notice now takes the form's place.
      if (notice && notice.id !== accepted) problem = undefined;
    }
    busy = false;
  }
</script>

{#if !isSecureContext}
  <Notice tone="bad">This connection uses plain HTTP: a token entered here is sent in plaintext.</Notice>
{/if}
{#if notice}
  <section class="sign-in-notice panel" aria-label="Notice">{notice.text}</section>
  <Field
    field={{ name: 'accept_notice', label: 'I have read and accept this notice', kind: 'check' }}
    bind:value={() => (accepted === notice.id ? 'true' : ''), (on) => (accepted = on ? notice.id : undefined)}
  />
{/if}
{#if !notice || accepted === notice.id}
  {#each methods.data?.providers ?? [] as { provider, display_name, login_url } (provider)}
    <a
      class="button primary"
      href={urlOf(login_url, {}, { return_to: returnTo, accept_notice: accepted })}
      data-sveltekit-reload
      onclick={openWindow}
    >
      Sign in with {display_name}
    </a>
  {/each}
  <form class="stack" onsubmit={submit}>
    <label for={id}>Admin token or API token</label>
    <input {id} type="password" autocomplete="current-password" required bind:value={token} />
    {#if problem}<Failure {problem} />{/if}
    <button class={{ primary: !methods.data?.providers.length }} disabled={busy}>Sign in</button>
  </form>
  <details>
    <summary>Use your organization's provider</summary>
    <Field
      field={{
        name: 'org_id',
        label: 'Organization',
        hint: findsNone
          ? 'No organization with this ID has a provider. IDs are case-sensitive.'
          : 'Its providers appear above.',
      }}
      bind:value={organization}
    />
  </details>
{/if}

<style>
  section {
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
</style>
