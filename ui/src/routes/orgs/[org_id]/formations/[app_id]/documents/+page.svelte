<script lang="ts">
  import Empty from '$lib/components/Empty.svelte';
</script>

<Empty text="Choose a document to see what it says, who wrote each field, and what it said before." />
