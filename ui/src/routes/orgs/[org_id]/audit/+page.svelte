<script lang="ts">
  import AuditPage from '#lib/audit/AuditPage.svelte';

  let { params } = $props();
</script>

<AuditPage org_id={params.org_id} />
