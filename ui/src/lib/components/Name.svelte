<!-- @component Text that somebody else chose. It can neither hide characters nor turn its neighbours around. -->
<script lang="ts">
  import { withMarks } from '$lib/text/names';

  let { text }: { text: string } = $props();
</script>

<bdi class={{ long: text.length > 24 }}>{withMarks(text)}</bdi>

<style>
  .long {
    overflow-wrap: anywhere;
  }
</style>
