<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import Table from '#lib/components/Table.svelte';
  import ApplicationKey from '#lib/formations/ApplicationKey.svelte';
  import {
    addPreset,
    editPolicy,
    expiryOf,
    positionFields,
    removePolicy,
    switchDefaults,
  } from '#lib/formations/policies.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { commandLine } from '#lib/text/shell.ts';
  import { spellOut } from '#lib/text/durations.ts';
  import { amount } from '#lib/text/units.ts';

  let { params } = $props();
  const totals = $derived(read('/document-totals', {}, params).data?.[0]);
</script>

<Loaded source={read('/orgs/{org_id}/formations/{app_id}/policies', params)}>
  {#snippet children(stored)}
    <Part
      title="Collection policies"
      offers={[editPolicy(params, stored), addPreset(params, stored), switchDefaults(params, stored)]}
    >
      <p class="quiet">
        The first policy that matches a collection applies.
        {#if stored.peat_defaults}Peat's version fields, time fields and _deleted apply beneath the policies.{/if}
        {#if totals}Live documents use {amount(totals.live)} of the quota of {amount(totals.quota)}.{/if}
      </p>
      <Table
        label="Collection policies"
        rows={stored.policies}
        key={({ collection }) => collection}
        columns={[
          'Collection',
          'Expires',
          'Soft deletion',
          'Version fields',
          'Keeps versions',
          'Position, time',
          '',
        ]}
        empty="No policies: documents stay until a device deletes them."
        command={commandLine('formation policy preset', [params.app_id], { org: params.org_id })}
      >
        {#snippet cells(rule)}
          <td><Name text={rule.collection} /></td>
          <td>{expiryOf(rule)}</td>
          <td>{rule.soft_delete ? 'yes' : 'no'}</td>
          <td><Name text={rule.version_fields?.join(', ') || '–'} /></td>
          <td>{rule.keep_versions_ms ? spellOut(rule.keep_versions_ms) : 'no'}</td>
          <td>
            <Name text={positionFields(rule).join(', ') || 'detected'} />
            {#if rule.time_field}<p>time: <Name text={rule.time_field} /></p>{/if}
          </td>
          <td>
            <ActButton act={editPolicy(params, stored, rule)} />
            <ActButton act={removePolicy(params, stored, rule)} />
          </td>
        {/snippet}
      </Table>
    </Part>
  {/snippet}
</Loaded>
{#if session.may('document:read', params)}<ApplicationKey
    org_id={params.org_id}
    app_id={params.app_id}
  />{/if}
