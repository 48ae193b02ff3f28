<!-- @component Renders the overlays of actions: the dialog, a one-time secret, and the result toast. -->
<script lang="ts">
  import Code from '#lib/components/Code.svelte';
  import Dialog from '#lib/components/Dialog.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Icon from '#lib/components/Icon.svelte';
  import { saveFile } from '#lib/download.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import ActForm from '#lib/forms/ActForm.svelte';
  import { acts } from '#lib/forms/acts.svelte.ts';

  const TOAST_MS = 8000;
  const ERROR_TOAST_MS = 20_000;
  let held = $state.raw<typeof acts.toast>();
  const act = $derived(acts.open?.());

  $effect(() => {
    // A toast with an Undo button stays until it is dismissed, and any toast stays while it is being read.
    if (!acts.toast || acts.toast.undo || held === acts.toast) return;
    const timer = setTimeout(() => (acts.toast = undefined), acts.toast.problem ? ERROR_TOAST_MS : TOAST_MS);
    return () => clearTimeout(timer);
  });
</script>

{#key acts.open}{#if act?.dialog}<ActForm {act} dialog={act.dialog} />{/if}{/key}

{#if acts.secret}
  {const { title, text, value, file, command } = $derived(acts.secret)}
  <Dialog {title}>
    <p>{text}</p>
    <Code label="Secret" text={value} />
    {#if command}<Code label="To connect a simulated device, run" text={command} />{/if}
    <div class="row">
      <button onclick={() => saveFile(file, `${value}\n`)}>Save as file</button>
      <span class="grow"></span>
      <button class="primary" onclick={() => (acts.secret = undefined)}>I have saved it</button>
    </div>
  </Dialog>
{/if}

<div
  role="status"
  onpointerenter={() => (held = acts.toast)}
  onpointerleave={() => (held = undefined)}
  onfocusin={() => (held = acts.toast)}
  onfocusout={() => (held = undefined)}
>
  {#if acts.toast}
    {const { message, undo, problem } = $derived(acts.toast)}
    <div class="toast panel">
      <div class="grow">
        {#if problem}<Failure {problem} />{:else}{message}{/if}
      </div>
      {#if undo}<ActButton act={{ ...undo, label: 'Undo' }} inRow />{/if}
      <button class="plain" aria-label="Dismiss" onclick={() => (acts.toast = undefined)}>
        <Icon name="close" />
      </button>
    </div>
  {/if}
</div>

<style>
  .toast {
    position: fixed;
    right: 16px;
    bottom: 16px;
    z-index: 3;
    display: flex;
    align-items: center;
    gap: 12px;
    max-width: min(520px, 100vw - 32px);
    border-color: var(--edge);
    background: var(--raised);
    @media (width < 760px) {
      bottom: 68px;
    }
  }
</style>
