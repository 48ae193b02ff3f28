<!-- @component When a device was last in contact. -->
<script lang="ts">
  import Current from '#lib/components/Current.svelte';
  import Time from '#lib/components/Time.svelte';

  let { isConnected, at, only }: { isConnected?: boolean; at?: number | null; only?: 'age' } = $props();
</script>

{#if isConnected}<Current>now</Current>{:else}<Time {at} {only} />{/if}
