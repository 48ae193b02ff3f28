<!-- @component Approves or denies one waiting device. After an approval, the next one opens. -->
<script lang="ts">
  import { page } from '$app/state';
  import { setParams } from '#lib/address.ts';
  import Code from '#lib/components/Code.svelte';
  import State from '#lib/components/State.svelte';
  import { type Applicant, applicantKey, approveDevice, denyDevices } from '#lib/devices/inbox.ts';
  import { RIGHTS_FIELDS } from '#lib/devices/rights.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import Field from '#lib/forms/Field.svelte';
  import Fields from '#lib/forms/Fields.svelte';
  import { Entered, type Values } from '#lib/forms/fields.ts';
  import { compareKey, withMarks } from '#lib/text/names.ts';

  let { applicant, following }: { applicant: Applicant; following?: Applicant } = $props();
  let shown = $state('');
  let values = $state<Values>({});
  // A request over NATS names no key, and is listed under a placeholder that begins with 16 zero bytes.
  const needsKey = $derived(applicant.public_key.startsWith('0'.repeat(32)));
  const comparison = $derived(
    shown.trim() && !needsKey ? compareKey(applicant.public_key, shown) : undefined,
  );

  async function approve() {
    if (comparison?.tone === 'bad')
      throw new Error("Not approved: the key shown on the device doesn't match the request.");
    const message = `Approved ${withMarks(applicant.node_id)}.`;
    const open = following ? applicantKey(following) : '';
    const public_key = needsKey ? shown.replace(/[\s:]/g, '').toLowerCase() : applicant.public_key;
    if (!/^[\da-f]{64}$/.test(public_key))
      throw new Error("Not approved: enter the device's public key, which has 64 hexadecimal digits.");
    await approveDevice({ ...applicant, public_key }, new Entered(values));
    if (page.route.id === '/inbox') await setParams({ open });
    return { message };
  }
</script>

<div class="columns">
  <div class="stack">
    {#if needsKey}
      <p>This request arrived over NATS without a key. Enter the device's public key to approve it.</p>
    {:else}
      <Code label="Key in the request" text={applicant.public_key.replace(/.{8}(?!$)/g, '$& ')} />
    {/if}
    <Field
      field={{
        name: 'shown',
        label: 'Key shown on the device',
        placeholder: needsKey ? 'Paste, type or scan it' : 'Paste, type or scan it to compare',
      }}
      bind:value={shown}
    />
    <p role="status">
      {#if comparison}<State {...comparison} />{/if}
    </p>
  </div>
  <div class="stack">
    <Fields fields={RIGHTS_FIELDS} bind:values />
    <div class="row">
      <small class="grow">Requested tier: {applicant.tier.toLowerCase()}</small>
      <div class="row">
        <ActButton act={denyDevices([applicant], 'Deny…')} />
        <ActButton
          act={{ label: 'Approve', permission: 'enrollment:decide', scope: applicant, run: approve }}
          primary
          key="a"
        />
      </div>
    </div>
  </div>
</div>
