<!-- @component The classification banner. Whatever is fixed to the top of the window stays below `--banner`. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { session } from '#lib/api/session.svelte.ts';

  /** The update stream reports settings only to those who may read them. */
  const REFRESH_INTERVAL_MS = 60_000;

  const page = read('/session/methods', {});
  const banner = $derived(page.data?.banner);
  let height = $state(0);

  $effect(() => {
    if (!session.current || connection.ended) return;
    const timer = setInterval(() => page.refresh(), REFRESH_INTERVAL_MS);
    return () => clearInterval(timer);
  });

  $effect(() => {
    document.documentElement.style.setProperty('--banner', `${banner ? height : 0}px`);
  });

  // The content security policy allows no style attribute in markup.
  function paint({ style }: HTMLElement) {
    style.background = banner?.color ?? '';
    style.color = banner?.text_color ?? '';
  }
</script>

{#if banner}
  <section aria-label="Classification" bind:offsetHeight={height} {@attach paint}>{banner.text}</section>
{/if}

<style>
  section {
    position: sticky;
    top: 0;
    z-index: 3;
    padding: 2px 8px;
    outline: 1px solid transparent;
    font-size: 0.8125rem;
    font-weight: 600;
    line-height: 20px;
    text-align: center;
    overflow-wrap: anywhere;
    print-color-adjust: exact;
  }
</style>
