<!-- @component The selectors whose devices have an interval or are muted. -->
<script lang="ts">
  import { type InFormation, type Schemas, urlOf } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { expectSelected } from '#lib/devices/labels.ts';
  import { formationPage } from '#lib/formations/acts.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { TIME_UNITS, amount, exactQuantity } from '#lib/text/units.ts';

  let { formation, selectors }: { formation: InFormation; selectors: Schemas['SelectorView'][] } = $props();
</script>

<Table
  label="Selectors"
  rows={selectors}
  key={({ selector }) => selector}
  columns={['Selector', 'Devices', 'Interval', 'Muted until', '']}
  numeric={['Devices', 'Interval']}
  empty=""
>
  {#snippet cells(row)}
    <td>
      <a href={urlOf(`${formationPage(formation)}/devices`, {}, { selector: row.selector })}>
        <Name text={row.selector} />
      </a>
    </td>
    <td>
      {#if row.devices}{amount(row.devices)}{:else}<State tone="warn" text="none" />{/if}
    </td>
    <td>{exactQuantity(row.interval_ms, TIME_UNITS) || '–'}</td>
    <td><Time at={row.muted_until} absent="–" /></td>
    <td><ActButton act={expectSelected(formation, row)} inRow /></td>
  {/snippet}
</Table>
