<!-- @component A single number, with a usage bar if it has a limit. -->
<script lang="ts">
  import State from '#lib/components/State.svelte';
  import { amount } from '#lib/text/units.ts';

  let {
    label,
    used,
    allowed,
    note,
    format = amount,
  }: {
    label: string;
    used?: number;
    allowed?: number;
    note?: string;
    format?: (value: number) => string;
  } = $props();
  const share = $derived(allowed !== undefined && used ? Math.min(1, used / allowed) : 0);
  const fullness = $derived(
    (used ?? 0) > (allowed ?? 0) ? 'over the quota' : share < 1 ? 'nearly full' : 'full',
  );
</script>

<div class="panel">
  <small>{label}</small>
  <p>
    <strong title={String(used ?? '')}>{used === undefined ? '–' : format(used)}</strong>
    <small>{allowed === undefined ? note : `of ${format(allowed)}`}</small>
  </p>
  {#if allowed !== undefined}<div class="bar"><div style:width="{share * 100}%"></div></div>{/if}
  {#if share >= 0.9}<small><State tone="warn" text={fullness} /></small>{/if}
</div>

<style>
  strong {
    font-size: 1.25rem;
    font-variant-numeric: tabular-nums;
  }
  p small {
    display: inline-block;
  }
  .bar {
    margin-block: 6px 4px;
    overflow: hidden;
    outline: 1px solid transparent;
    border-radius: 2px;
    background: var(--line);
  }
  .bar div {
    border-top: 4px solid var(--accent);
  }
</style>
