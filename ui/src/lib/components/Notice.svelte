<script lang="ts">
  import type { Snippet } from 'svelte';
  import State from '#lib/components/State.svelte';
  import type { Tone } from '#lib/components/tone.ts';

  let {
    tone,
    role,
    children,
    actions,
  }: { tone: Tone; role?: 'status' | 'alert'; children: Snippet; actions?: Snippet } = $props();
</script>

<div class="notice row" {role} style:background="var(--{tone}-ground, var(--raised))">
  <div class="message">
    <State {tone} />
    <div class="grow">{@render children()}</div>
  </div>
  {@render actions?.()}
</div>

<style>
  .notice {
    padding: 10px 16px;
    border: 1px solid transparent;
    border-radius: var(--radius);
  }
  .message {
    display: flex;
    flex: 1 1 280px;
    align-items: baseline;
    gap: 12px;
    min-width: 0;
  }
  .message :global(p + p) {
    margin-top: 4px;
  }
</style>
