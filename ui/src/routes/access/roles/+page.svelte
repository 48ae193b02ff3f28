<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Table from '#lib/components/Table.svelte';
  import { inWords } from '#lib/text/names.ts';
</script>

<Table
  label="Roles"
  source={read('/access/roles', {})}
  key={({ role }) => role}
  columns={['Role', 'Scope', 'Description']}
  empty="No roles."
>
  {#snippet cells({ role, scope, description })}
    <td class="clip">{role}</td>
    <td>{inWords(scope)}</td>
    <td>{description}</td>
  {/snippet}
  {#snippet details({ permissions })}<code>{permissions.join(', ')}</code>{/snippet}
</Table>
