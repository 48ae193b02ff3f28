<!-- @component Which encoded content a sink receives as JSON. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { send } from '#lib/api/client.ts';
  import Part from '#lib/components/Part.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';
  import { toValues } from '#lib/forms/fields.ts';

  const ROUTE = '/orgs/{org_id}/sinks/{sink_id}/decoding';

  let { org_id, sink_id, redacts }: { org_id: string; sink_id: string; redacts: boolean } = $props();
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
      async warnings(form) {
        const [records, decrypt] = [form.flag('records'), form.flag('decrypt')];
        const changes = records !== !!stored?.records || decrypt !== !!stored?.decrypt;
        return [
          decrypt && !stored?.decrypt && 'This delivers decrypted content.',
          redacts &&
            changes &&
            'This changes the layout that the redaction applies to. Encoded content that may contain a redacted field is withheld.',
        ].filter((one) => typeof one === 'string');
      },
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
