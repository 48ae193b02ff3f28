<script lang="ts">
  import { SvelteSet } from 'svelte/reactivity';
  import { param, to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { listQuery } from '#lib/api/listing.ts';
  import Filter from '#lib/components/Filter.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Id from '#lib/components/Id.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Tabs from '#lib/components/Tabs.svelte';
  import Time from '#lib/components/Time.svelte';
  import Decision from '#lib/devices/Decision.svelte';
  import {
    applicantKey,
    applicantWarnings,
    approveDevices,
    denyDevices,
    reopenRequest,
  } from '#lib/devices/inbox.ts';
  import { formationName } from '#lib/formations/acts.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';
  import ApprovalTable from '#lib/organizations/ApprovalTable.svelte';
  import { readOwnApprovals } from '#lib/organizations/approvals.ts';
  import { listHasKey, withMarks } from '#lib/text/names.ts';

  const denied = $derived(param('state') === 'denied');
  const [org_id, app_id] = $derived(param('formation').split('/'));
  const source = $derived(
    read('/enrollments', {}, { state: denied ? 'denied' : 'waiting', org_id, app_id, ...listQuery() }),
  );
  const applicants = $derived(source.data ?? []);
  const counts = $derived(read('/enrollments/counts', {}).data);
  const formations = $derived(counts?.formations.map(formationName) ?? []);
  const approvals = $derived(readOwnApprovals());
  const ticked = new SvelteSet<string>();
  const chosen = $derived(
    denied ? [] : applicants.filter((applicant) => ticked.has(applicantKey(applicant))),
  );

  const tickListed: Act = {
    label: 'Select by key…',
    withoutMajority: true,
    dialog: {
      title: 'Select devices by key',
      submit: 'Select',
      fields: [
        {
          name: 'list',
          label: 'Public keys',
          kind: 'lines',
          hint: 'In any format, such as cells copied from a spreadsheet. Only complete keys match.',
          required: true,
        },
      ],
    },
    async run(form) {
      while (source.hasMore && !source.full && !source.problem) await source.more();
      ticked.clear();
      for (const applicant of applicants)
        if (listHasKey(form.text('list'), applicant.public_key)) ticked.add(applicantKey(applicant));
      return { message: `Selected ${ticked.size} of ${applicants.length}.` };
    },
  };
</script>

<Heading title="Inbox" about="Devices waiting for an operator's approval, across all formations." />
{#if approvals.length}
  <Part title="Requests under the two-person rule"><ApprovalTable rows={approvals} showsOrganization /></Part>
{/if}
<Tabs
  label="Inbox"
  current={denied ? '?state=denied' : to`/inbox`}
  tabs={[
    [`Waiting ${counts?.waiting || ''}`, to`/inbox`],
    [`Denied ${counts?.denied || ''}`, '?state=denied'],
  ]}
/>
{#if !denied && applicants.length}
  <div class="row">
    <ActButton act={tickListed} />
    {#if chosen.length}
      <ActButton act={approveDevices(chosen)} primary /><ActButton act={denyDevices(chosen)} />
    {/if}
  </div>
{/if}
<Table
  label="Devices"
  listing={{ noun: 'device', sorts: { Device: 'node_id', Requested: 'requested_at', Source: 'source' } }}
  {source}
  key={applicantKey}
  filters={['formation']}
  columns={['Device', 'Formation', 'Requested', 'Source', 'Key']}
  empty={denied
    ? 'No denied devices.'
    : `No devices are waiting. Requests appear here for formations with the strict policy: ${formations.join(', ') || 'none'}.`}
>
  {#snippet controls()}<Filter
      name="formation"
      label="Formation"
      choices={[['', 'all'], ...formations]}
    />{/snippet}
  {#snippet cells(applicant)}
    {const key = $derived(applicantKey(applicant))}
    {const warnings = $derived(applicantWarnings(applicant, applicants))}
    <td>
      <div class="row">
        {#if !denied}
          <input
            type="checkbox"
            aria-label="Select {withMarks(applicant.node_id)}"
            bind:checked={() => ticked.has(key), (on) => (on ? ticked.add(key) : ticked.delete(key))}
          />
        {/if}
        <strong><Name text={applicant.node_id} /></strong>
        {#if warnings.length}<State tone="warn" text={warnings.join('; ')} />{/if}
      </div>
    </td>
    <td><Name text={formationName(applicant)} /></td>
    <td><Time at={applicant.requested_at} only="age" /></td>
    <td>{applicant.source}</td>
    <td><Id value={applicant.public_key} /></td>
  {/snippet}
  {#snippet details(applicant)}
    {#if denied}
      <div class="row">
        <p class="grow">
          Denied: {applicant.denied || 'no reason given'}. Expires <Time
            at={applicant.forgotten_at}
            only="age"
          />.
        </p>
        <ActButton act={reopenRequest(applicant)} />
      </div>
    {:else}
      <Decision
        {applicant}
        following={applicants[applicants.indexOf(applicant) + 1] ??
          applicants.find((other) => other !== applicant)}
      />
    {/if}
  {/snippet}
</Table>
