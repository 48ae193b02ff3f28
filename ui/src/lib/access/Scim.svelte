<!-- @component A provider's SCIM endpoint. -->
<script lang="ts">
  import { disableScim, issueScimToken } from '#lib/access/lifecycle.ts';
  import ScimTrust from '#lib/access/ScimTrust.svelte';
  import { read } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import type { RowOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Code from '#lib/components/Code.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import { relativeTime } from '#lib/text/time.ts';
  import { amount } from '#lib/text/units.ts';

  let { provider }: { provider: RowOf<'/access/idps'> } = $props();
</script>

<Loaded source={read('/access/scim/{provider}', { provider: provider.provider })}>
  {#snippet children({ enabled, url, users, groups, expires_at })}
    <Part
      title="SCIM provisioning"
      about={enabled ? undefined : 'Lets the provider deactivate its users and change their groups.'}
      offers={[issueScimToken(provider, enabled), ...(enabled ? [disableScim(provider)] : [])]}
    >
      {#if enabled}
        <Code label="URL for SCIM" text={url} />
        <p>
          Provisioned users: {amount(users)}. Groups: {amount(groups)}.
          {#if expires_at && expires_at <= connection.now}
            <State tone="bad" text="The token has expired, so the provider can't deactivate users." />
          {:else}
            The token expires {expires_at ? relativeTime(expires_at, connection.now) : 'never'}.
          {/if}
        </p>
      {/if}
    </Part>
    {#if enabled && session.may('access:read', { org_id: provider.org_id })}<ScimTrust {provider} />{/if}
  {/snippet}
</Loaded>
