<!-- @component A QR code. It is dark on white in every theme, because many scanners can't read the inverse. -->
<script lang="ts">
  import { encode } from 'uqr';

  /** The capacity of the largest QR code, in bytes. Longer text gets no code. */
  const BYTES_MAX = 2953;
  /** The margin that the standard requires, in modules. */
  const QUIET_ZONE = 4;

  let { text, label }: { text: string; label: string } = $props();
  const code = $derived(
    new TextEncoder().encode(text).length <= BYTES_MAX ? encode(text, { border: QUIET_ZONE }) : undefined,
  );
  const path = $derived(
    code?.data.flatMap((row, y) => row.map((dark, x) => (dark ? `M${x} ${y}h1v1h-1z` : ''))).join(''),
  );
</script>

{#if code}
  <svg role="img" aria-label={label} viewBox="0 0 {code.size} {code.size}" shape-rendering="crispEdges">
    <rect width={code.size} height={code.size} fill="#fff" />
    <path d={path} fill="#000" />
  </svg>
{/if}

<style>
  svg {
    flex: none;
    width: min(100%, 260px);
    border: var(--border);
    border-radius: var(--radius);
    forced-color-adjust: none;
  }
</style>
