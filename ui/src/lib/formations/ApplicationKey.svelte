<!-- @component Whether a formation has the key with which its devices encrypt documents, and whether it fits. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { send } from '#lib/api/client.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import Part from '#lib/components/Part.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';
  import { counted } from '#lib/text/units.ts';

  const ROUTE = '/orgs/{org_id}/formations/{app_id}/application-key';

  let { org_id, app_id }: InFormation = $props();
  const formation = $derived({ org_id, app_id });
  const stored = $derived(read(ROUTE, formation).data);
  const access = $derived({ permission: 'formation:export-credentials', scope: formation });
  const set: Act = $derived({
    ...access,
    label: 'Set key…',
    dialog: {
      title: `Application key of ${app_id}`,
      submit: 'Save',
      text: 'Nothing is decrypted until a sink or a read opts in.',
      fields: [
        {
          name: 'key',
          label: 'Key',
          hint: 'PEAT_NODE_ENCRYPTION_KEY, in base64.',
          required: true,
          secret: true,
        },
      ],
    },
    async run(form) {
      await send('put', ROUTE, formation, { body: { key: form.text('key') } });
      return { message: 'Saved.' };
    },
  });
  const remove: Act = $derived({
    ...access,
    label: 'Remove key…',
    dialog: {
      title: `Remove the application key of ${app_id}`,
      submit: 'Remove',
      text: 'Sinks then receive ciphertext.',
    },
    async run() {
      await send('delete', ROUTE, formation);
      return { message: 'Removed.' };
    },
  });
</script>

{#if stored}
  <Part title="Application key" offers={stored.configured ? [set, remove] : [set]}>
    <p class="quiet">
      {stored.configured ? 'A key is stored.' : 'No key is stored.'}
      {#if stored.unreadable}{counted(stored.unreadable, 'recent document')} can't be decrypted.{/if}
    </p>
  </Part>
{/if}
