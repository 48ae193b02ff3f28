<!-- @component Which encoded content a sink receives as JSON. -->
<script lang="ts">
  import { read } from '$lib/api/cache';
  import { send } from '$lib/api/client';
  import Part from '$lib/components/Part.svelte';
  import type { Act } from '$lib/forms/acts.svelte';
  import { toValues } from '$lib/forms/fields';

  const ROUTE = '/orgs/{org_id}/sinks/{sink_id}/decoding';

  let { org_id, sink_id }: { org_id: string; sink_id: string } = $props();
  const stored = $derived(read(ROUTE, { org_id, sink_id }).data);
  const act: Act = $derived({
    label: 'Decode…',
    permission: 'sink:update',
    scope: { org_id },
    dialog: {
      title: 'Deliver encoded content as JSON',
      submit: 'Save',
      text: 'Redaction applies to the decoded content. Start a backfill afterward to deliver the existing documents in the new form.',
      values: toValues(stored ?? {}),
      fields: [
        { name: 'records', label: 'Decode attachment records and bridged NATS messages', kind: 'check' },
        { name: 'decrypt', label: 'Decrypt values with the application key', kind: 'check' },
      ],
    },
    async run(form) {
      const body = { records: form.flag('records'), decrypt: form.flag('decrypt') };
      await send('put', ROUTE, { org_id, sink_id }, { body });
      return { message: 'Saved.' };
    },
  });
</script>

{#if stored}
  <Part title="Decoding" offers={[act]}>
    <p class="quiet">
      {`Records are ${stored.records ? 'decoded' : 'delivered as stored'}. Encrypted values are ${stored.decrypt ? 'decrypted' : 'delivered as stored'}.`}
    </p>
  </Part>
{/if}
