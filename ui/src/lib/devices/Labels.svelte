<!-- @component A device's labels. Each links to the devices that have the same one. -->
<script lang="ts">
  import { type InFormation, urlOf } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import { formationPage } from '#lib/formations/acts.ts';

  let { formation, labels }: { formation: InFormation; labels: Record<string, string> } = $props();
  const hrefOf = (name: string, value: string) =>
    urlOf(`${formationPage(formation)}/devices`, {}, { selector: `${name} = ${JSON.stringify(value)}` });
</script>

<div>
  {#each Object.entries(labels) as [name, value] (name)}
    <span>
      <span class="quiet"><Name text={name} /></span>
      <a href={hrefOf(name, value)}><Name text={value} /></a>
    </span>
  {/each}
</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: 2px 10px;
    overflow-wrap: anywhere;
  }
</style>
