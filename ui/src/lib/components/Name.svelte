<!-- @component Untrusted text. It can't hide characters or change the direction of surrounding text. -->
<script lang="ts">
  import { withMarks } from '#lib/text/names.ts';

  let { text }: { text: string } = $props();
</script>

<!-- Tables and headings clip a name that has a title. -->
<bdi class={{ long: text.length > 24 }} title={text.length > 48 ? withMarks(text) : undefined}>
  {withMarks(text)}
</bdi>

<style>
  .long {
    overflow-wrap: anywhere;
  }
</style>
