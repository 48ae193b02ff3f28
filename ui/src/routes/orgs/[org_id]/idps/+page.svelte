<script lang="ts">
  import Providers from '#lib/access/Providers.svelte';

  let { params } = $props();
</script>

<Providers org_id={params.org_id} />
