<!-- @component Compares any two versions that the gateway keeps, which needs no history of changes. -->
<script lang="ts">
  import { param } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import Filter from '#lib/components/Filter.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';
  import Difference from '#lib/documents/Difference.svelte';
  import type { DocumentRef } from '#lib/documents/acts.ts';
  import { type Version, readVersion } from '#lib/documents/versions.ts';
  import type { Choice } from '#lib/forms/fields.ts';
  import { clockTime } from '#lib/text/time.ts';
  import { amount } from '#lib/text/units.ts';

  let { document }: { document: DocumentRef } = $props();
  const source = $derived(
    read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions', document, {
      clock: 'gateway',
    }),
  );
  const kept = $derived(source.data?.filter(({ content }) => content !== null) ?? []);
  const idOf = (version: Version): string => `${version.last_modified}-${version.document_sequence}`;
  const titleOf = (version: Version): string =>
    `Version ${amount(version.document_sequence ?? 0)}, ${clockTime(version.last_modified)}`;
  const choices = $derived(kept.map((version): Choice => [idOf(version), titleOf(version)]));

  /** A link may name a version beyond the loaded pages. */
  function chosen(name: string, fallback?: Version): { version?: Version; isLoading: boolean } {
    if (!param(name)) return { version: fallback, isLoading: false };
    const [at, sequence] = param(name).split('-').map(Number);
    return readVersion(document, at || 0, sequence, 'gateway');
  }

  const older = $derived(chosen('older', kept.at(1)));
  const newer = $derived(chosen('newer', kept.at(0)));
</script>

<Loaded {source}>
  {#if kept.length < 2 && !source.hasMore}
    <p class="quiet">The document has no earlier version to compare with.</p>
  {:else}
    <div class="row filters">
      <Filter name="older" label="From version" choices={[['', 'the previous one'], ...choices]} />
      <Filter name="newer" label="To version" choices={[['', 'the latest one'], ...choices]} />
      {#if source.hasMore && !source.full}<button onclick={() => source.more()}>
          List earlier versions
        </button>{/if}
    </div>
    {#if older.version && newer.version}
      <Difference
        left={{ title: titleOf(older.version), content: older.version.content }}
        right={{ title: titleOf(newer.version), content: newer.version.content }}
      />
    {:else if older.isLoading || newer.isLoading}
      <Skeleton />
    {:else}
      <Notice tone="off">That version is no longer kept.</Notice>
    {/if}
  {/if}
</Loaded>
