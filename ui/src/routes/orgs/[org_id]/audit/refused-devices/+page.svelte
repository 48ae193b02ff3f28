<script lang="ts">
  import AuditLog from '#lib/audit/AuditLog.svelte';
  import Part from '#lib/components/Part.svelte';

  let { params } = $props();
</script>

<Part title="Rejected devices"><AuditLog org_id={params.org_id} query={{}} refusedDevices /></Part>
