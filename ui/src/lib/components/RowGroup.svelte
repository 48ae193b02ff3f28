<!-- @component Rows that are rendered only near the viewport. Otherwise, a spacer preserves their height. -->
<script lang="ts">
  import type { Snippet } from 'svelte';

  let { pinned, estimatePx, children }: { pinned: boolean; estimatePx: number; children: Snippet } = $props();
  let near = $state(false);
  let heightPx = $state<number>();

  function observe(body: HTMLElement) {
    const observer = new IntersectionObserver(
      (entries) => {
        if (near) heightPx = body.offsetHeight;
        near = !!entries.at(-1)?.isIntersecting || body.contains(document.activeElement);
      },
      { rootMargin: '800px' },
    );
    observer.observe(body);
    return () => observer.disconnect();
  }
</script>

<tbody {@attach observe}>
  {#if near || pinned}
    {@render children()}
  {:else}
    <tr aria-hidden="true" style:height="{heightPx ?? estimatePx}px">
      <td></td>
    </tr>
  {/if}
</tbody>
