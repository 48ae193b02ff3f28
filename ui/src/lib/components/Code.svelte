<script lang="ts">
  import Copy from '#lib/components/Copy.svelte';

  let { label, text }: { label: string; text: string } = $props();
</script>

<figure aria-label={label}>
  <div class="row">
    <small class="grow">{label}</small>
    <Copy {text} label="Copy" icon />
  </div>
  <pre>{text}</pre>
</figure>

<style>
  figure {
    max-width: 100%;
    padding: 4px 8px 10px 12px;
    outline: 1px solid transparent;
    border-radius: var(--radius);
    background: var(--raised);
    text-align: left;
  }
</style>
