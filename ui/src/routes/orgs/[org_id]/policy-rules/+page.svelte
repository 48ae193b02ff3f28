<script lang="ts">
  import Rules from '#lib/access/Rules.svelte';

  let { params } = $props();
</script>

<Rules org_id={params.org_id} />
