<script lang="ts">
  import { createApiToken, revokeApiToken, rotateApiToken } from '#lib/access/acts.ts';
  import { accessScope, scopeName } from '#lib/access/scope.ts';
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
</script>

<Part title="API tokens" offers={[createApiToken(accessScope())]}>
  <Table
    label="API tokens"
    listing={{
      noun: 'API token',
      sorts: { Token: 'name', Role: 'role', 'Last used': 'last_used_at', Expires: 'expires_at' },
    }}
    source={read('/access/tokens', {}, { ...accessScope(), ...listQuery() })}
    key={({ api_token_id }) => api_token_id}
    columns={['Token', 'Role', 'Scope', 'Networks', 'Last used', 'Expires', '']}
    empty="No API tokens yet. Give each script its own token, with the least privileged role that it needs."
  >
    {#snippet cells(token)}
      <td><Name text={token.name} /></td>
      <td>{token.role}</td>
      <td>{scopeName(token)}</td>
      <td>{token.networks.join(', ') || 'any network'}</td>
      <td><Time at={token.last_used_at} only="age" /></td>
      <td>
        <Time at={token.expires_at} only="age" />
        {#if token.suspended}
          <p><State tone="warn" text="suspended: {token.suspended}" /></p>
        {:else if token.suspends_at}
          <p class="quiet">
            suspended <Time at={token.suspends_at} only="age" /> unless its creator signs in
          </p>
        {/if}
      </td>
      <td>
        <ActButton act={rotateApiToken(token)} inRow />
        <ActButton act={revokeApiToken(token)} inRow />
      </td>
    {/snippet}
  </Table>
</Part>
