<!-- @component Requests under the two-person rule, with buttons for those on which the user may decide. -->
<script lang="ts">
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import {
    type Approval,
    awaitsMyApproval,
    grantApproval,
    guardedActName,
    readOwnApprovals,
    withdrawApproval,
  } from '#lib/organizations/approvals.ts';

  let { rows, showsOrganization = false }: { rows?: Approval[]; showsOrganization?: boolean } = $props();
  const decidable = $derived(new Set(readOwnApprovals().map(({ approval_id }) => approval_id)));
</script>

<Table
  label="Approvals"
  {rows}
  key={({ approval_id }) => approval_id}
  columns={[
    'Action',
    ...(showsOrganization ? ['Organization'] : []),
    'Requested by',
    'Reason',
    'State',
    'Expires',
    '',
  ]}
  empty="No approval requests."
>
  {#snippet cells(approval)}
    {const { approved_by, denied_by } = $derived(approval)}
    <td><Name text={guardedActName(approval.act)} /></td>
    {#if showsOrganization}<td>{approval.org_id}</td>{/if}
    <td><Name text={approval.requested_by} /></td>
    <td><Name text={approval.reason} /></td>
    <td>
      {#if denied_by}
        <State tone="off" text="denied by {denied_by}" />
      {:else}
        <State
          tone={approved_by ? 'well' : 'warn'}
          text={approved_by ? `approved by ${approved_by}` : 'pending'}
        />
      {/if}
    </td>
    <td><Time at={approval.expires_at} only="age" /></td>
    <td>
      {#if !denied_by && decidable.has(approval.approval_id)}
        {#if awaitsMyApproval(approval)}<ActButton act={grantApproval(approval)} inRow />{/if}
        <ActButton act={withdrawApproval(approval)} inRow />
      {/if}
    </td>
  {/snippet}
</Table>
