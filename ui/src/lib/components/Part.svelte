<!-- @component A titled page section, with its actions next to the title. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';

  let {
    title,
    about,
    offers = [],
    children,
  }: { title: string; about?: string; offers?: Act[]; children: Snippet } = $props();
</script>

<section aria-label={title}>
  <div class="row">
    <div class="grow">
      <h2>{title}</h2>
      {#if about}<p class="quiet">{about}</p>{/if}
    </div>
    {#each offers as act, index (index)}<ActButton {act} />{/each}
  </div>
  {@render children()}
</section>

<style>
  .row {
    min-height: 32px;
  }
</style>
