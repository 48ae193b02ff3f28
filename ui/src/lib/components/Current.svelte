<!-- @component Shows what describes the present, or "unknown" while the data may be outdated. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { connection } from '#lib/api/connection.svelte.ts';

  let { children }: { children: Snippet } = $props();
</script>

{#if connection.uncertain}<span class="quiet">unknown</span>{:else}{@render children()}{/if}
