<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import Id from '#lib/components/Id.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import { rightsSummary } from '#lib/devices/rights.ts';
  import { createToken, retireToken, tokenState } from '#lib/devices/tokens.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { commandLine } from '#lib/text/shell.ts';
  import { amount, counted } from '#lib/text/units.ts';

  let { params } = $props();
  const open = $derived(
    read('/orgs/{org_id}/formations/{app_id}', params).data?.enrollment_policy === 'Open',
  );
</script>

<Part title="Enrollment tokens" offers={[createToken(params)]}>
  <Table
    label="Tokens"
    listing={{
      noun: 'token',
      sorts: { Token: 'label', State: 'state', 'Created by': 'created_by', Expires: 'expires_at' },
      shows: [
        ['state:valid', 'valid'],
        ['state:used_up', 'used up'],
        ['state:expired', 'expired'],
        ['state:revoked', 'revoked'],
      ],
    }}
    source={read('/orgs/{org_id}/formations/{app_id}/tokens', params, listQuery())}
    key={({ token_id }) => token_id}
    columns={['Token', 'State', 'Created by', 'Expires', 'Uses left', '']}
    numeric={['Uses left']}
    empty={open
      ? "The policy is open, so devices don't need a token."
      : 'No tokens yet. A device presents a token to get its certificate.'}
    command={open
      ? undefined
      : commandLine('token create', [params.app_id], { org: params.org_id, label: 'drones', uses: '20' })}
  >
    {#snippet cells(token)}
      <td><Name text={token.label} /></td>
      <td><State {...tokenState(token, connection.now)} /></td>
      <td><Name text={token.created_by} /></td>
      <td><Time at={token.expires_at} only="age" /></td>
      <td>
        {token.max_uses ? `${amount(token.max_uses - token.uses)} of ${amount(token.max_uses)}` : 'unlimited'}
      </td>
      <td><ActButton act={retireToken(token)} inRow /></td>
    {/snippet}
    {#snippet details(token)}
      <dl>
        <dt>ID</dt>
        <dd><Id value={token.token_id} /></dd>
        <dt>Created</dt>
        <dd><Time at={token.created_at} /></dd>
        <dt>Grants</dt>
        <dd>{rightsSummary(token)}</dd>
        <dt>Used by</dt>
        <dd>{counted(token.uses, 'device')}</dd>
      </dl>
    {/snippet}
  </Table>
</Part>
