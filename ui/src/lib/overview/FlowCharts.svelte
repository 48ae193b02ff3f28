<script lang="ts">
  import { flow } from '$lib/api/flow.svelte';
  import { changeRate, deliveryRate } from '$lib/api/series';
  import Chart from '$lib/components/Chart.svelte';

  let { org }: { org?: string } = $props();
</script>

{#if org ? flow.latest[org] : Object.keys(flow.latest).length}
  <div class="columns">
    <Chart label="changes" samples={flow.series(changeRate, org)} /><Chart
      label="delivered"
      samples={flow.series(deliveryRate(), org)}
    />
  </div>
{/if}

<style>
  div {
    align-items: start;
    gap: 12px;
  }
</style>
