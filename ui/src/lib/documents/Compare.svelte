<!-- @component Compares two versions, and each conflicting version with the current one. -->
<script lang="ts">
  import { param } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import type { InFormation, Schemas } from '#lib/api/routes.ts';
  import Failure from '#lib/components/Failure.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';
  import CompareVersions from '#lib/documents/CompareVersions.svelte';
  import Difference from '#lib/documents/Difference.svelte';
  import { amount } from '#lib/text/units.ts';

  let { path, document }: { path: InFormation & { document_id: string }; document: Schemas['DocumentView'] } =
    $props();
  const first = $derived(document.history_from ?? 1);
  const isByChange = $derived(document.changes > first && param('by') !== 'versions');
  const chosen = (name: string, fallback: number) => Number(param(name).trim() || fallback);
  const to = $derived(chosen('to', document.changes));
  const from = $derived(chosen('from', Math.max(to - 1, first)));
  const isValid = $derived(
    [from, to].every((number) => Number.isInteger(number) && number >= first && number <= document.changes),
  );

  function version(number: number) {
    if (number === document.changes) return { content: document.content };
    const changes = read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}/changes', path, {
      before: number + 1,
      limit: 1,
    });
    const heads = changes.data?.[0]?.heads.join(',');
    const found = heads
      ? read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}', path, { heads })
      : undefined;
    return { content: found?.data?.content, problem: changes.problem ?? found?.problem };
  }

  const left = $derived(isByChange && isValid ? version(from) : undefined);
  const right = $derived(isByChange && isValid ? version(to) : undefined);
  const problem = $derived(left?.problem ?? right?.problem);
  // The latest change of a busy document keeps moving, so the previous pair stays while the next one loads.
  let previous: Record<'left' | 'right', { title: string; content: unknown }> | undefined;
  const pair = $derived.by(() => {
    if (from !== to && left?.content !== undefined && right?.content !== undefined)
      previous = {
        left: { title: `After change ${amount(from)}`, content: left.content },
        right: { title: `After change ${amount(to)}`, content: right.content },
      };
    return previous;
  });
</script>

<div class="row filters">
  {#if document.changes > first}
    <Filter
      name="by"
      label="Compare"
      choices={[
        ['', 'changes'],
        ['versions', 'kept versions'],
      ]}
    />
  {/if}
  {#if isByChange}<Filter name="from" label="From change" /><Filter name="to" label="To change" />{/if}
  <Filter
    name="fields"
    label="Fields"
    choices={[
      ['', 'differences'],
      ['all', 'all'],
    ]}
  />
</div>
{#if !isByChange}
  <CompareVersions document={path} />
{:else if !isValid}
  <Notice tone="warn">Enter change numbers from {first} to {document.changes}.</Notice>
{:else if from === to}
  <Notice tone="off">Enter two different change numbers.</Notice>
{:else if problem}
  <Failure {problem} />
{:else if pair}
  <Difference {...pair} />
{:else}
  <Skeleton />
{/if}
{#each document.versions ?? [] as { current, content }, index (index)}
  {#if !current && content !== null}
    <Difference
      left={{ title: 'Current version', content: document.content }}
      right={{ title: `Version ${index + 1}`, content }}
    />
  {/if}
{/each}
