<script lang="ts">
  import { grantRole, revokeBinding } from '#lib/access/acts.ts';
  import { accessScope, readSignInProviders, scopeName } from '#lib/access/scope.ts';
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { toValues } from '#lib/forms/fields.ts';

  const scope = $derived(accessScope());
</script>

{#if readSignInProviders(scope.org_id)?.length === 0}
  <Notice tone="off">
    {scope.org_id ?? 'The platform'} has only token sign-in.
    <a href={urlOf(to`/access/idps`, {}, scope)}>Add an identity provider</a>
    so that people can sign in with their own identities.
  </Notice>
{/if}
<Part title="People and groups" offers={[grantRole(toValues(scope))]}>
  <Table
    label="Roles granted"
    listing={{ noun: 'role binding', sorts: { Subject: 'name', Role: 'role' } }}
    source={read('/access/bindings', {}, { ...scope, ...listQuery() })}
    key={({ binding_id }) => binding_id}
    columns={['Subject', 'Role', 'Scope', 'Granted by', 'Granted', '']}
    empty="No roles granted yet."
  >
    {#snippet cells(binding)}
      <td>
        <Name text={binding.subject.name} />
        <span class="quiet">({binding.subject.kind}, {binding.subject.provider})</span>
      </td>
      <td>{binding.role}</td>
      <td>{scopeName(binding)}</td>
      <td><Name text={binding.changed_by} /></td>
      <td><Time at={binding.changed_at} only="age" /></td>
      <td><ActButton act={revokeBinding(binding)} inRow /></td>
    {/snippet}
  </Table>
</Part>
