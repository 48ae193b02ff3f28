<script lang="ts">
  import Notifiers from '#lib/notifiers/Notifiers.svelte';
</script>

<Notifiers />
