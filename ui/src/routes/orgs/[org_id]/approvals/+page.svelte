<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import ApprovalTable from '#lib/organizations/ApprovalTable.svelte';
  import { readOwnApprovals, switchTwoPersonRule } from '#lib/organizations/approvals.ts';

  let { params } = $props();
  const denied = $derived(
    readOwnApprovals().filter(({ org_id, denied_by }) => denied_by && org_id === params.org_id),
  );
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
<Loaded source={read('/orgs/{org_id}/approvals', params)}>
  {#snippet children(open)}<ApprovalTable
      rows={[
        ...open.filter((one) => !denied.some(({ approval_id }) => approval_id === one.approval_id)),
        ...denied,
      ]}
    />{/snippet}
</Loaded>
