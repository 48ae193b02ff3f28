<script lang="ts">
  import AuditPage from '#lib/audit/AuditPage.svelte';
</script>

<AuditPage />
