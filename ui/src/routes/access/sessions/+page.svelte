<script lang="ts">
  import Sessions from '$lib/access/Sessions.svelte';
  import { accessScope } from '$lib/access/scope';
</script>

<Sessions query={accessScope()} />
