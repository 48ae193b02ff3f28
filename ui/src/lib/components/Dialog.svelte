<!-- @component A modal dialog. Without `onclose`, only its own buttons close it. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { withMarks } from '#lib/text/names.ts';

  type Props = { title: string; isSignIn?: boolean; onclose?: () => void; children: Snippet };
  let { title, isSignIn = false, onclose, children }: Props = $props();
  const id = $props.id();
  // It keeps its content until the next sign-in, which an open dialog could block.
  const isPutAway = $derived(connection.ended && !isSignIn);

  function show(dialog: HTMLDialogElement) {
    if (isPutAway) return dialog.close();
    const opener = document.activeElement as HTMLElement | null;
    dialog.showModal();
    return () => queueMicrotask(() => opener?.focus({ preventScroll: true }));
  }
</script>

<!-- Browsers let a second Escape close any dialog, so a dialog that must stay open is reopened. -->
<dialog
  {@attach show}
  aria-labelledby={id}
  oncancel={(event) => {
    event.preventDefault();
    onclose?.();
  }}
  onclose={({ currentTarget }) => currentTarget.isConnected && !isPutAway && currentTarget.showModal()}
>
  <div class="stack">
    <h2 {id}>{withMarks(title)}</h2>
    {@render children()}
  </div>
</dialog>

<style>
  dialog {
    width: 580px;
    max-height: calc(84dvh - var(--banner));
    margin-top: calc(8dvh + var(--banner));
    padding: 20px;
    border: 1px solid var(--edge);
    border-radius: 10px;
    background: var(--ground);
    color: inherit;
    scroll-padding-bottom: 140px;
    @media (width < 600px) {
      width: 100%;
      max-width: none;
      height: calc(100% - var(--banner));
      max-height: none;
      margin: var(--banner) 0 0;
      border: 0;
      border-radius: 0;
    }
  }
  dialog::backdrop {
    top: var(--banner, 0);
    background: #0009;
  }
  h2 {
    font-size: 1.0625rem;
  }
</style>
