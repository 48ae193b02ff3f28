<!-- @component A formation's further settings. It shows whatever fields the gateway returns. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { send } from '#lib/api/client.ts';
  import type { InFormation } from '#lib/api/routes.ts';
  import Part from '#lib/components/Part.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';
  import type { Entered } from '#lib/forms/fields.ts';
  import { inWords } from '#lib/text/names.ts';
  import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

  const ROUTE = '/orgs/{org_id}/formations/{app_id}/settings';

  let { org_id, app_id }: InFormation = $props();
  const stored = $derived(Object.entries(read(ROUTE, { org_id, app_id }).data ?? {}));

  function labelOf(name: string): string {
    return inWords(name.replace(/_ms$/, '')).replace(/^./, (first) => first.toUpperCase());
  }

  function textOf(name: string, value: unknown): string {
    const duration = name.endsWith('_ms') && typeof value === 'number' && exactQuantity(value, TIME_UNITS);
    return duration || (value === 0 && name.endsWith('_ms') ? '0 s' : String(value ?? ''));
  }

  /** An empty field restores the default. */
  function valueOf(form: Entered, name: string): unknown {
    if (name.endsWith('_ms')) return form.milliseconds(name) ?? null;
    const text = form.text(name);
    return /^(\d+|true|false)$/.test(text) ? JSON.parse(text) : text || null;
  }

  const act: Act = $derived({
    label: 'Edit further settings…',
    permission: 'formation:update',
    scope: { org_id, app_id },
    dialog: {
      title: `Further settings of ${app_id}`,
      submit: 'Save',
      values: Object.fromEntries(stored.map(([name, value]) => [name, textOf(name, value)])),
      fields: stored.map(([name]) => ({ name, label: labelOf(name), placeholder: 'default' })),
    },
    async run(form) {
      const body = Object.fromEntries(stored.map(([name]) => [name, valueOf(form, name)]));
      await send('patch', ROUTE, { org_id, app_id }, { body });
      return { message: 'Saved.' };
    },
  });
</script>

{#if stored.length}
  <Part title="Further settings" offers={[act]}>
    <dl class="panel">
      {#each stored as [name, value] (name)}
        <dt>{labelOf(name)}</dt>
        <dd>{textOf(name, value) || 'default'}</dd>
      {/each}
    </dl>
  </Part>
{/if}
