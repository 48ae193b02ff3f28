<script lang="ts">
  import type { Snippet } from 'svelte';

  let { text, children }: { text: string; children?: Snippet } = $props();
</script>

<div class="panel stack">
  <p class="quiet">{text}</p>
  {@render children?.()}
</div>

<style>
  div {
    justify-items: center;
    padding-block: 28px;
    border-style: dashed;
    text-align: center;
  }
  p {
    max-width: min(100%, 64ch);
  }
</style>
