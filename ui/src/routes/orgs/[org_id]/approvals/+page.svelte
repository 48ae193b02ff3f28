<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import {
    grantApproval,
    guardedActName,
    isOwnRequest,
    switchTwoPersonRule,
    withdrawApproval,
  } from '#lib/organizations/approvals.ts';

  let { params } = $props();
</script>

<Loaded source={read('/orgs/{org_id}/two-person-rule', params)}>
  {#snippet children({ enabled })}
    <Notice tone={enabled ? 'well' : 'off'}>
      <strong>The two-person rule is {enabled ? 'enabled' : 'disabled'}.</strong>
      When it is enabled, another person must approve deleting data, viewing mesh credentials, ejecting a device,
      and any change to providers or roles that could create an approver.
      {#snippet actions()}<ActButton act={switchTwoPersonRule(params.org_id, !enabled)} />{/snippet}
    </Notice>
  {/snippet}
</Loaded>
<Table
  label="Approvals"
  source={read('/orgs/{org_id}/approvals', params)}
  key={({ approval_id }) => approval_id}
  columns={['Action', 'Requested by', 'Reason', 'State', 'Expires', '']}
  empty="No approval requests."
>
  {#snippet cells(approval)}
    <td><Name text={guardedActName(approval.act)} /></td>
    <td><Name text={approval.requested_by} /></td>
    <td><Name text={approval.reason} /></td>
    <td>
      <State
        tone={approval.approved_by ? 'well' : 'warn'}
        text={approval.approved_by ? `approved by ${approval.approved_by}` : 'pending'}
      />
    </td>
    <td><Time at={approval.expires_at} only="age" /></td>
    <td>
      {#if !approval.approved_by && !isOwnRequest(approval)}
        <ActButton act={grantApproval(params.org_id, approval)} inRow />
      {/if}
      <ActButton act={withdrawApproval(params.org_id, approval)} inRow />
    </td>
  {/snippet}
</Table>
