<!-- @component The conflicting versions of a diverged document, and the devices that hold each. -->
<script lang="ts">
  import type { Schemas } from '#lib/api/routes.ts';
  import Code from '#lib/components/Code.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import { type DocumentRef, keepVersion } from '#lib/documents/acts.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { prettyJson } from '#lib/text/json.ts';

  let { document, versions }: { document: DocumentRef; versions: Schemas['DocumentVersion'][] } = $props();
</script>

<Notice tone="warn">
  Diverged: devices hold conflicting versions of this document, and the gateway can't tell which is the
  latest. The mark clears when the devices agree, or when you choose a version.
</Notice>
{#each versions as { current, held_by, content }, index (index)}
  {const title = $derived(current ? 'Current version' : `Version ${index + 1}`)}
  <section aria-label={title}>
    <p>
      <strong>{title}</strong>
      , held by <Name text={held_by.join(', ') || 'no known device'} />
    </p>
    {#if content === null}
      <p class="quiet">
        No content to show: this version is deleted, larger than 64 KiB, or withheld after an erasure.
      </p>
    {:else}
      <Code label="JSON" text={prettyJson(content)} />
    {/if}
    <ActButton act={keepVersion(document, versions[index])} />
  </section>
{/each}
