<!-- @component Chooses the current formation, if there are several. Stays on the same kind of page. -->
<script lang="ts">
  import { goto } from '$app/navigation';
  import { page } from '$app/state';
  import { to } from '#lib/address.ts';
  import { formationName, formationPage } from '#lib/formations/acts.ts';
  import { ROOT } from '#lib/root.ts';
  import { currentFormation, readFormations, remember } from '#lib/shell/current.ts';

  const current = $derived(currentFormation());
  const names = $derived([
    ...new Set([readFormations()?.data ?? [], current ?? []].flat().map(formationName)),
  ]);

  function choose(name: string) {
    const [org_id, app_id] = name.split('/');
    const [, , , , ofOrganization = '', , ofFormation = ''] = page.url.pathname.slice(ROOT.length).split('/');
    remember({ org_id, app_id });
    if (!page.params.org_id) return;
    const target = page.params.app_id
      ? `${formationPage({ org_id, app_id })}/${ofFormation}`
      : to`/orgs/${org_id}/${ofOrganization}`;
    void goto(target.replace(/\/$/, ''), { reset: false }).then(() => scrollTo(0, 0));
  }
</script>

{#if current && names.length > 1}
  <select aria-label="Current formation" bind:value={() => formationName(current), choose}>
    {#each names as name (name)}<option>{name}</option>{/each}
  </select>
{/if}

<style>
  select {
    flex: none;
    width: 100%;
    margin-bottom: 8px;
    font-size: 0.8125rem;
    text-overflow: ellipsis;
  }
</style>
