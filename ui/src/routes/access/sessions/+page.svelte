<script lang="ts">
  import { offboard } from '#lib/access/lifecycle.ts';
  import Sessions from '#lib/access/Sessions.svelte';
  import { accessScope } from '#lib/access/scope.ts';
  import Part from '#lib/components/Part.svelte';
</script>

<Part title="Active sessions" offers={[offboard(accessScope())]}>
  <Sessions query={accessScope()} />
</Part>
