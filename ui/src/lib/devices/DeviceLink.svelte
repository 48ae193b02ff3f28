<!-- @component A link to the device that a document describes. It renders nothing if there is none. -->
<script lang="ts">
  import { untrack } from 'svelte';
  import { readOnce } from '#lib/api/client.ts';
  import Name from '#lib/components/Name.svelte';
  import { type Device, deviceId, deviceName, devicePage } from '#lib/devices/presence.ts';

  /** Maximum number of devices whose documents' keys contain this one. The exact match sorts near the top. */
  const CANDIDATES_MAX = 100;

  interface Props {
    org: string;
    formation: string;
    /** The document's key is `collection:id`, or either of them if the other is empty. */
    collection: string;
    id: string;
    /** If given, its `doc_id` is the key. */
    document?: { doc_id: string };
  }
  let { org, formation, collection, id, document }: Props = $props();
  const org_id = $derived(org);
  const app_id = $derived(formation);
  const key = $derived(document?.doc_id ?? [collection, id].filter(Boolean).join(':'));
  // The lookup scans the documents' keys, so it isn't repeated when the document changes.
  const lookup = $derived.by(() => {
    const target = [org_id, app_id, key] as const;
    // A read uses the connection's clock, which changes every second.
    return untrack(() => find(...target));
  });

  async function find(org_id: string, app_id: string, key: string): Promise<Device | undefined> {
    const candidates = await readOnce(
      '/orgs/{org_id}/formations/{app_id}/devices',
      { org_id, app_id },
      { q: key, units: true, limit: CANDIDATES_MAX },
    );
    return candidates.find(({ unit }) => unit?.documents.includes(key));
  }
</script>

{#await lookup then device}
  {#if device}
    <a class="button" href={devicePage({ org_id, app_id }, deviceId(device))}>
      Device <Name text={deviceName(device)} />
    </a>
  {/if}
{:catch}
  <small>Failed to look up its device.</small>
{/await}
