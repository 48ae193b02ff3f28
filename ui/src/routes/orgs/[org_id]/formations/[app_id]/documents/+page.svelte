<script lang="ts">
  import Empty from '#lib/components/Empty.svelte';
</script>

<Empty text="Select a document to see its content, who wrote each field, and its history." />
