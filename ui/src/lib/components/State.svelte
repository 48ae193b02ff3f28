<!-- @component A status as shape, text and color. Healthy text stays gray, so that problems stand out. -->
<script lang="ts">
  import type { Tone } from '#lib/components/tone.ts';

  let { tone, text = '' }: { tone: Tone; text?: string } = $props();
</script>

<span style:color="var(--{tone === 'well' ? 'quiet' : tone})">
  <svg width="10" height="10" aria-hidden="true" fill="currentColor" style:color="var(--{tone})">
    {#if tone === 'well'}
      <circle cx="5" cy="5" r="4" />
    {:else if tone === 'off'}
      <circle cx="5" cy="5" r="3.5" fill="none" stroke="currentColor" stroke-width="1.5" />
    {:else if tone === 'warn'}
      <path d="M5 0l5 10H0z" />
    {:else}
      <path d="M1 1h9v9H1z" />
    {/if}
  </svg>
  {text}
</span>

<style>
  span {
    display: inline-flex;
    align-items: baseline;
    gap: 6px;
  }
  svg {
    flex: none;
  }
</style>
