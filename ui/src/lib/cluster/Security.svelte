<!-- @component The cluster's idle timeouts, sign-in notice, classification banner, FIPS requirement, public URL and outbound list. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { send } from '#lib/api/client.ts';
  import type { Schemas } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Part from '#lib/components/Part.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';
  import { type Entered, toValues } from '#lib/forms/fields.ts';
  import { changedFields } from '#lib/forms/merge.ts';
  import { spellOut } from '#lib/text/durations.ts';
  import { TIME_UNITS, exactQuantity } from '#lib/text/units.ts';

  const ROUTE = '/cluster/settings/security';
  const DEFAULT_IDLE_MS = 30 * 60_000;

  const source = read(ROUTE, {});

  /** An empty field restores the default. */
  const bodyOf = (form: Entered) => ({
    session_idle_ms: form.milliseconds('session_idle_ms') ?? null,
    admin_session_idle_ms: form.milliseconds('admin_session_idle_ms') ?? null,
    sign_in_notice: form.optional('sign_in_notice') ?? null,
    banner_text: form.optional('banner_text') ?? null,
    banner_color: form.optional('banner_color') ?? null,
    require_fips: form.flag('require_fips'),
    public_url: form.optional('public_url') ?? null,
    outbound_allow: form.optional('outbound_allow') ? form.list('outbound_allow') : null,
  });

  function edit(settings: Schemas['SecuritySettings']): Act {
    const timeOf = (ms?: number | null) => (ms ? exactQuantity(ms, TIME_UNITS) : '');
    return {
      label: 'Edit security settings…',
      permission: 'settings:update',
      dialog: {
        title: 'Edit security settings',
        submit: 'Save',
        changedBy: null,
        values: {
          ...toValues(settings),
          session_idle_ms: timeOf(settings.session_idle_ms),
          admin_session_idle_ms: timeOf(settings.admin_session_idle_ms),
          outbound_allow: settings.outbound_allow?.join('\n') ?? '',
        },
        fields: [
          { name: 'session_idle_ms', label: 'Idle timeout', placeholder: '30 min', half: true },
          {
            name: 'admin_session_idle_ms',
            label: 'Idle timeout of administrators',
            placeholder: 'the same',
            hint: 'For roles that allow more than reading.',
            half: true,
          },
          {
            name: 'sign_in_notice',
            label: 'Sign-in notice',
            kind: 'lines',
            hint: 'Users must accept it before they sign in. Anyone can read it.',
          },
          { name: 'banner_text', label: 'Banner', hint: 'Marks every page and export.', half: true },
          { name: 'banner_color', label: 'Banner color', hint: 'Such as #007a33.', half: true },
          { name: 'require_fips', label: 'Admit only nodes with the FIPS build', kind: 'check' },
          {
            name: 'public_url',
            label: 'Public URL',
            hint: "Where browsers reach the gateway. A node's own configuration overrides it.",
          },
          {
            name: 'outbound_allow',
            label: 'Outbound list',
            kind: 'lines',
            hint: "What organizations may connect to, one entry per line, such as public or acme=db.corp:5432. Empty removes the list. A node's own configuration overrides it.",
          },
        ],
      },
      async run(form, base) {
        await send('patch', ROUTE, {}, { body: changedFields(bodyOf, form, base) });
        // The warning before the session expires depends on the new timeout.
        await session.load();
        return { message: 'Saved.' };
      },
    };
  }
</script>

{#if source.data}
  {const settings = $derived(source.data)}
  {const idleMs = $derived(settings.session_idle_ms ?? DEFAULT_IDLE_MS)}
  <Part title="Security" offers={[edit(settings)]}>
    <dl class="panel">
      <dt>Idle timeout</dt>
      <dd>{spellOut(idleMs)}</dd>
      <dt>For administrators</dt>
      <dd>{spellOut(Math.min(idleMs, settings.admin_session_idle_ms ?? idleMs))}</dd>
      <dt>Sign-in notice</dt>
      <dd class="clip">{settings.sign_in_notice ?? 'none'}</dd>
      <dt>Banner</dt>
      <dd>{settings.banner_text ?? 'none'}</dd>
      <dt>FIPS build</dt>
      <dd>{settings.require_fips ? 'required' : 'not required'}</dd>
      <dt>Public URL</dt>
      <dd>{settings.public_url ?? 'not set'}</dd>
      <dt>Outbound list</dt>
      <dd>{settings.outbound_allow?.join(', ') ?? 'not set'}</dd>
    </dl>
  </Part>
{/if}
