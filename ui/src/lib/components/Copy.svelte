<script lang="ts">
  import Icon from '#lib/components/Icon.svelte';

  let { text, label, icon = false }: { text: string; label: string; icon?: boolean } = $props();
  let result = $state<'copied' | 'manual'>();

  async function copy() {
    try {
      await navigator.clipboard.writeText(text);
      result = 'copied';
      setTimeout(() => (result = undefined), 1500);
    } catch {
      // The clipboard API is unavailable over plain HTTP, except on localhost.
      result = 'manual';
    }
  }
</script>

<button type="button" class={{ plain: icon }} aria-label={label} title={label} onclick={copy}>
  <Icon name={result === 'copied' ? 'check' : 'copy'} size={14} />{#if !icon}{label}{/if}
</button>
{#if result === 'copied'}
  <span class="unseen" role="status">Copied</span>
{:else if result === 'manual'}
  <textarea
    readonly
    aria-label="Text to copy"
    value={text}
    {@attach (field) => field.select()}
    onblur={() => (result = undefined)}></textarea>
{/if}

<style>
  button.plain {
    margin-block: -4px;
    color: var(--off);
    vertical-align: middle;
  }
</style>
