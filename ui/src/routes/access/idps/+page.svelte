<script lang="ts">
  import Providers from '#lib/access/Providers.svelte';
  import { accessScope } from '#lib/access/scope.ts';
</script>

<Providers {...accessScope()} />
