<!-- @component How long a chain's entries are kept. Without an organization, it is the cluster's chain. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { send } from '#lib/api/client.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';
  import { spellOut } from '#lib/text/durations.ts';
  import { commandLine, periodOption } from '#lib/text/shell.ts';
  import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

  let { org_id }: { org_id?: string } = $props();
  const stored = $derived(
    (org_id ? read('/orgs/{org_id}/audit/retention', { org_id }) : read('/cluster/audit/retention', {})).data,
  );
  const ageMs = $derived(stored?.max_age_ms);
  const act: Act = $derived({
    label: 'Retention…',
    permission: 'audit:forward',
    scope: { org_id },
    dialog: {
      title: 'Retention of the audit log',
      submit: 'Save',
      text: 'Older entries are removed permanently, once they have been forwarded. The remaining log stays verifiable.',
      values: { max_age_ms: exactQuantity(ageMs, TIME_UNITS) },
      fields: [
        {
          name: 'max_age_ms',
          label: 'Keep entries for',
          hint: 'A duration such as 400 d. Leave empty to keep them all.',
        },
      ],
      command: (form) =>
        commandLine('audit retention', [], {
          org: org_id,
          'max-age': periodOption(form.text('max_age_ms')),
          off: !form.text('max_age_ms'),
        }),
    },
    async run(form) {
      const body = { max_age_ms: form.milliseconds('max_age_ms') ?? null };
      await (org_id
        ? send('put', '/orgs/{org_id}/audit/retention', { org_id }, { body })
        : send('put', '/cluster/audit/retention', {}, { body }));
      return { message: 'Saved.' };
    },
  });
</script>

{#if stored}
  <p>
    <span class="quiet">{ageMs ? `Entries are kept for ${spellOut(ageMs)}.` : 'All entries are kept.'}</span>
    <ActButton {act} inRow />
  </p>
{/if}
