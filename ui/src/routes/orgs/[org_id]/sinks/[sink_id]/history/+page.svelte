<script lang="ts">
  import AuditLog from '#lib/audit/AuditLog.svelte';

  let { params } = $props();
</script>

<AuditLog org_id={params.org_id} query={{ target: `sink/${params.org_id}/${params.sink_id}` }} />
