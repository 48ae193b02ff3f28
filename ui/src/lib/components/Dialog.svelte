<!-- @component A modal dialog. Without `onclose`, only its own buttons close it. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { withMarks } from '#lib/text/names.ts';

  let { title, onclose, children }: { title: string; onclose?: () => void; children: Snippet } = $props();
  const id = $props.id();

  function show(dialog: HTMLDialogElement) {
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
  onclose={({ currentTarget }) => currentTarget.isConnected && currentTarget.showModal()}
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
