<script lang="ts">
  import Sessions from '#lib/access/Sessions.svelte';
  import { scopeName } from '#lib/access/scope.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Heading from '#lib/components/Heading.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import Table from '#lib/components/Table.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import Field from '#lib/forms/Field.svelte';
  import type { Act } from '#lib/forms/acts.svelte.ts';
  import { preferences } from '#lib/preferences.svelte.ts';
  import { inWords } from '#lib/text/names.ts';
  import { clockTime } from '#lib/text/time.ts';

  const me = $derived(session.current);
  const signOut = (label: string, everywhere: boolean): Act => ({
    label,
    // A session that was opened without a quorum is only a cookie.
    withoutMajority: !everywhere && !me?.session_id,
    run: () => session.signOut(everywhere),
  });
</script>

{#if me}
  {const anonymous = $derived(['loopback', 'open'].includes(me.method))}
  <Heading
    title={me.name}
    about={anonymous
      ? undefined
      : `Signed in with ${me.provider ?? inWords(me.method)}${me.expires_at ? `; expires by ${clockTime(me.expires_at)}` : ''}`}
  >
    {#if !anonymous}
      <ActButton act={signOut('Sign out', false)} /><ActButton act={signOut('Sign out everywhere', true)} />
    {/if}
  </Heading>
  {#if anonymous}
    <Notice tone="off">
      Authentication is disabled: this gateway has no admin token, and serves {me.method === 'open'
        ? 'anyone who can reach it'
        : "only the node's own user"}. Set PEAT_ADMIN_TOKEN to enable it.
    </Notice>
  {/if}
  <Part
    title="Your permissions"
    about={me.groups.length ? `Your groups: ${me.groups.join(', ')}` : undefined}
  >
    <Table
      label="Your roles"
      rows={me.grants}
      key={(grant) => `${grant.role} ${scopeName(grant)}`}
      columns={['Role', 'Scope']}
      empty="You have no roles yet."
    >
      {#snippet cells(grant)}
        <td>{grant.role}</td>
        <td>{scopeName(grant)}</td>
      {/snippet}
      {#snippet details({ permissions })}
        <code>
          {permissions.join(', ')}
        </code>
      {/snippet}
    </Table>
  </Part>
  {#if !anonymous}<Part title="Your sessions"><Sessions query={{ mine: true }} /></Part>{/if}
{/if}
<Part title="Preferences" about="Stored in this browser.">
  <div class="figures">
    <Field
      field={{
        name: 'theme',
        label: 'Theme',
        choices: [['system', 'system'], 'light', 'dark', ['contrast', 'high contrast']],
      }}
      bind:value={preferences.theme.value}
    />
    <Field
      field={{
        name: 'zone',
        label: 'Time zone',
        choices: [
          ['local', 'local'],
          ['utc', 'UTC'],
        ],
      }}
      bind:value={preferences.zone.value}
    />
    <Field
      field={{ name: 'keys', label: 'Single-key shortcuts', choices: ['on', 'off'] }}
      bind:value={preferences.singleKeys.value}
    />
  </div>
</Part>
