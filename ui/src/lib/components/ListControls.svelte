<!-- @component The search field, filter and total above a table. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import type { Listing } from '#lib/api/listing.ts';
  import Filter from '#lib/components/Filter.svelte';
  import type { Choice } from '#lib/forms/fields.ts';
  import { counted, matches } from '#lib/text/units.ts';

  interface Props {
    listing: Listing;
    total?: number;
    filtered: boolean;
    hasRows: boolean;
    children?: Snippet;
  }
  let { listing, total, filtered, hasRows, children }: Props = $props();
  // The controls must not vanish while someone clears a search that had no matches.
  let used = $state(false);
  const orders = $derived(
    Object.entries(listing.sorts).flatMap(([title, field]): Choice[] => [
      [field, `${title} ↑`],
      [`-${field}`, `${title} ↓`],
    ]),
  );
</script>

{#if hasRows || filtered || used}
  <div class="row filters" onfocusin={() => (used = true)}>
    <Filter name="q" label="Search" />
    {#if listing.shows}<Filter name="filter" label="Show" choices={[['', 'all'], ...listing.shows]} />{/if}
    {@render children?.()}
    <div class="order"><Filter name="sort" label="Sort by" choices={[['', 'default'], ...orders]} /></div>
    {#if total !== undefined}
      <p class="quiet">{filtered ? matches(total, true) : counted(total, listing.noun)}</p>
    {/if}
  </div>
{/if}

<style>
  .filters {
    container-type: inline-size;
  }
  p {
    margin-left: auto;
    white-space: nowrap;
  }
  /* Wider tables are sorted by their column headers. They stack at this width, plus their border. */
  .order {
    display: none;
    @container (width < 722px) {
      display: contents;
    }
  }
</style>
