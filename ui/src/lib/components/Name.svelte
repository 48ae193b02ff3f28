<!-- @component Untrusted text. It can't hide characters or change the direction of surrounding text. -->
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
