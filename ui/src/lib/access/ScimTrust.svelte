<!-- @component Whether a provider's SCIM directory is up to date, and whom it doesn't match. -->
<script lang="ts">
  import { editScimTrust } from '#lib/access/lifecycle.ts';
  import { read } from '#lib/api/cache.ts';
  import type { RowOf } from '#lib/api/routes.ts';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';

  let { provider }: { provider: RowOf<'/access/idps'> } = $props();
</script>

<Loaded source={read('/access/scim/{provider}/trust', { provider: provider.provider })}>
  {#snippet children(trust)}
    <Part title="People without a SCIM user" offers={[editScimTrust(provider, trust)]}>
      <p>
        <State
          tone={trust.trusted ? 'well' : 'warn'}
          text={trust.trusted
            ? 'The directory decides its users’ groups.'
            : 'The directory has stopped updating, so its groups count only if the claims agree.'}
        />
        Last request: <Time at={trust.contacted_at} />.
      </p>
      <Table
        label="People without a SCIM user"
        rows={trust.unmatched}
        key={({ subject }) => subject}
        columns={['Name', 'Subject', 'Last seen', 'Access']}
        empty="The directory matches everyone who has signed in."
      >
        {#snippet cells({ name, subject, last_seen, denied })}
          <td><Name text={name} /></td>
          <td><Name text={subject} /></td>
          <td><Time at={last_seen} /></td>
          <td><State tone={denied ? 'bad' : 'warn'} text={denied ? 'denied' : 'by claims alone'} /></td>
        {/snippet}
      </Table>
    </Part>
  {/snippet}
</Loaded>
