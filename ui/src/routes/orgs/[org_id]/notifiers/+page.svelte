<script lang="ts">
  import Notifiers from '#lib/notifiers/Notifiers.svelte';

  let { params } = $props();
</script>

<Notifiers org_id={params.org_id} />
