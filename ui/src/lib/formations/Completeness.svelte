<!-- @component Whether the gateway has everything that a formation's devices offer, and if not, what is missing and why. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import Id from '#lib/components/Id.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { ifCurrent } from '#lib/components/tone.ts';
  import { completenessState } from '#lib/formations/completeness.ts';
  import { progressOf } from '#lib/formations/links.ts';
  import { asSentence } from '#lib/text/names.ts';
  import { amount } from '#lib/text/units.ts';

  /** Maximum number of devices that are described. The table of connections has all. */
  const DEVICES_MAX = 5;

  let { org_id, app_id }: InFormation = $props();
  const behind = $derived(
    read(
      '/orgs/{org_id}/formations/{app_id}/links',
      { org_id, app_id },
      { filter: 'complete:false', sort: '-outstanding', limit: DEVICES_MAX },
    ),
  );
</script>

<Part title="Completeness">
  <Loaded source={read('/completeness', {}, { org_id, app_id })}>
    {#snippet children(formations)}
      {#each formations as formation (formation.app_id)}
        {const { tone, text } = $derived(completenessState(formation))}
        <Notice {tone}>
          {text}
          {#if ifCurrent(formation.status !== 'complete')}
            {#each behind.data ?? [] as link (link.endpoint_id)}<p><Name text={progressOf(link)} /></p>{/each}
          {/if}
        </Notice>
        {#if formation.gaps.length}
          <Table
            label="Gaps"
            rows={formation.gaps}
            key={({ reason, document, device, detail }) => JSON.stringify([reason, document, device, detail])}
            columns={['Problem', 'Document', 'Device', 'Since']}
            empty="No gaps."
          >
            {#snippet cells({ detail, remedy, document, device, since })}
              <td>
                <p>{asSentence(detail)}</p>
                <p class="quiet">{asSentence(remedy)}</p>
              </td>
              <td>
                {#if document}<Name text={document} />{:else}–{/if}
              </td>
              <td>
                {#if device}<Id value={device} />{:else}–{/if}
              </td>
              <td><Time at={since} /></td>
            {/snippet}
          </Table>
          {#if formation.gap_count > formation.gaps.length}
            <p class="quiet">
              Showing {amount(formation.gaps.length)} of {amount(formation.gap_count)} gaps.
            </p>
          {/if}
        {/if}
      {/each}
    {/snippet}
  </Loaded>
</Part>
