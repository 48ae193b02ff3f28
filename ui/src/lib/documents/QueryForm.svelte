<!-- @component The conditions of a query. They apply when submitted, because each run is a scan and is audited. -->
<script lang="ts">
  import { numberParam, pickParams, setParams } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import { withZones } from '#lib/documents/filter-times.ts';
  import Field from '#lib/forms/Field.svelte';
  import { type FieldSpec, type Values, timeError } from '#lib/forms/fields.ts';
  import { fromTimeInput, toTimeInput, zoneName } from '#lib/text/time.ts';

  let { formation, columns, onrepeat }: { formation: InFormation; columns: string[]; onrepeat: () => void } =
    $props();
  const at = $derived(numberParam('at'));
  const applied = $derived<Values>({
    ...pickParams('filter', 'q', 'collection', 'bbox', 'fields'),
    at: at ? toTimeInput(at) : '',
  });
  let edits = $state<Values>({});
  let atError = $state<string>();
  const collections = $derived(
    read('/orgs/{org_id}/formations/{app_id}/collections', formation).data?.collections.map(
      ({ collection }) => collection,
    ) ?? [],
  );
  const fields = $derived<FieldSpec[]>([
    {
      name: 'filter',
      label: 'Filter',
      placeholder: 'battery < 20 and status = "active"',
      hint: `Compare dotted paths, @key, @id, @modified, @device_time or @sender with =, !=, <, <=, >, >=, co (contains), sw (starts with), ew (ends with) or pr (is present). Combine with and, or and not (…). Put text and times in double quotes. A time such as "2026-03-01 14:30" is in ${zoneName()} for @modified and @device_time, and in UTC for a document's fields.`,
    },
    { name: 'q', label: 'Text', placeholder: 'words in keys or values', half: true },
    {
      name: 'collection',
      label: 'Collection',
      choices: [['', 'all'], ...new Set([...collections, applied.collection].filter(Boolean))],
      half: true,
    },
    { name: 'bbox', label: 'Bounding box', placeholder: 'west,south,east,north', half: true },
    { name: 'at', label: `As of (${zoneName()})`, kind: 'time', half: true },
    {
      name: 'fields',
      label: 'Columns',
      placeholder: columns.join(', ') || 'comma-separated paths',
      half: true,
    },
  ]);

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    atError = timeError(edits.at);
    if (atError) return;
    if (edits.filter) edits.filter = withZones(edits.filter);
    const changed = Object.entries(edits).filter(([name, text]) => text.trim() !== applied[name]);
    if (changed.length)
      await setParams(
        Object.fromEntries(
          changed.map(([name, text]) => [name, name === 'at' ? fromTimeInput(text) || '' : text.trim()]),
        ),
      );
    else onrepeat();
    edits = {};
  }
</script>

<form class="row filters" aria-label="Query" onsubmit={submit}>
  {#each fields as field (field.name)}
    <Field
      {field}
      error={field.name === 'at' ? atError : undefined}
      bind:value={() => edits[field.name] ?? applied[field.name], (text) => (edits[field.name] = text ?? '')}
    />
  {/each}
  <button class="primary">Run query</button>
</form>
