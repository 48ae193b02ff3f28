<script lang="ts">
  import { goto } from '$app/navigation';
  import { tick, untrack } from 'svelte';
  import { read } from '#lib/api/cache.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Dialog from '#lib/components/Dialog.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Name from '#lib/components/Name.svelte';
  import { deviceId, deviceName, devicePage } from '#lib/devices/presence.ts';
  import { formationName } from '#lib/formations/acts.ts';
  import { acts } from '#lib/forms/acts.svelte.ts';
  import { CALLSIGN_CHARACTERS_MAX, CallsignSearch } from '#lib/shell/callsigns.svelte.ts';
  import { currentFormation } from '#lib/shell/current.ts';
  import { destinations } from '#lib/shell/destinations.ts';
  import { type Hit, findPages } from '#lib/shell/pages.ts';
  import { pageOfPasted, pageOfPath } from '#lib/shell/pasted.ts';
  import { inWords } from '#lib/text/names.ts';

  const DEVICES_MAX = 5;

  interface Entry {
    name: string;
    note: string;
    choose: () => unknown;
  }
  let { onclose }: { onclose: () => void } = $props();
  let typed = $state('');
  let selected = $state(0);
  /** Whether Enter was pressed before the search results arrived. */
  let chosenEarly = $state(false);
  const id = $props.id();
  const text = $derived(typed.trim());
  const pasted = $derived(pageOfPasted(text));
  const search = $derived(text.length > 1 && !pasted ? read('/search', {}, { q: text }) : undefined);
  const formation = $derived(currentFormation());
  const devices = $derived(
    search &&
      formation &&
      read('/orgs/{org_id}/formations/{app_id}/devices', formation, {
        q: text,
        sort: 'node_id',
        limit: DEVICES_MAX,
      }),
  );
  const awaitsNames = $derived([search, devices].some((source) => source && !source.data && !source.problem));

  const callsigns = new CallsignSearch();
  const readsCallsigns = $derived(
    !!search &&
      text.length <= CALLSIGN_CHARACTERS_MAX &&
      !!formation &&
      session.may('document:read', formation),
  );
  const looked = $derived(callsigns.result?.text === text ? callsigns.result : undefined);
  const searching = $derived(awaitsNames || (readsCallsigns && !looked));
  // Only new text repeats the lookup, and not a refreshed list of formations.
  $effect(() =>
    readsCallsigns
      ? callsigns.schedule(
          untrack(() => formation!),
          text,
        )
      : undefined,
  );

  const link = ({ name, note, href }: Hit): Entry => ({ name, note, choose: () => goto(href) });

  // Results that arrive later are appended, so that the selected entry stays the same.
  const entries = $derived.by(() => {
    if (pasted) return [link({ name: pasted, note: 'URL', href: pasted })];
    const local = [
      ...findPages(text).map(link),
      ...[...acts.offered]
        .map((act) => ({ name: act().label, note: 'on this page', choose: () => acts.begin(act) }))
        .filter(({ name }) => name.toLowerCase().includes(text.toLowerCase())),
    ];
    if (!search || awaitsNames) return local;
    const audit = searching ? undefined : destinations().find(({ name }) => name === 'Audit');
    const found: Hit[] = [
      ...(devices?.data ?? []).map((device) => ({
        name: deviceName(device),
        note: `device ${formationName(formation!)}`,
        href: devicePage(formation!, deviceId(device)),
      })),
      ...(search.data ?? []).map(({ kind, name, path, org_id, app_id }) => ({
        name,
        note: `${inWords(kind)} ${[org_id, app_id].filter(Boolean).join('/')}`,
        href: pageOfPath(path, app_id),
      })),
      ...(looked?.hits ?? []),
      ...(audit
        ? [
            { name: text, note: 'text in the audit log', href: urlOf(audit.href, {}, { text }) },
            {
              name: text,
              note: 'request ID in the audit log',
              href: urlOf(audit.href, {}, { request_id: text }),
            },
          ]
        : []),
    ];
    return [...local, ...found.map(link)];
  });

  async function choose(entry: Entry) {
    onclose();
    await tick();
    entry.choose();
  }

  $effect(() => {
    if (chosenEarly && entries.length) untrack(() => choose(entries[0]));
  });

  function onkeydown(event: KeyboardEvent) {
    const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
    if (step === undefined || event.isComposing) return;
    event.preventDefault();
    if (step) selected = (selected + step + entries.length) % entries.length || 0;
    else if (entries[selected]) void choose(entries[selected]);
    else chosenEarly = true;
    document.getElementById(`${id}-${selected}`)?.scrollIntoView({ block: 'nearest' });
  }
</script>

<Dialog title="Jump to" {onclose}>
  <div class="row">
    <input
      class="grow"
      role="combobox"
      aria-label="Jump to"
      aria-expanded="true"
      aria-controls={id}
      aria-activedescendant={entries[selected] && `${id}-${selected}`}
      placeholder="Page, callsign, name, key, ID or URL"
      autocapitalize="off"
      spellcheck="false"
      bind:value={typed}
      oninput={() => {
        selected = 0;
        chosenEarly = false;
      }}
      {onkeydown}
    />
    <button onclick={onclose}>Close</button>
  </div>
  <div {id} role="listbox" aria-label="Matches" aria-busy={searching}>
    {#each entries as entry, index (index)}
      <button
        id="{id}-{index}"
        role="option"
        tabindex="-1"
        aria-selected={index === selected}
        onclick={() => choose(entry)}
      >
        <Name text={entry.name} />
        <small>{entry.note}</small>
      </button>
    {/each}
  </div>
  {#if search?.problem}
    <Failure problem={search.problem} />
  {:else if !entries.length}
    <p class="quiet">
      {searching ? 'Searching…' : 'No matches.'}
    </p>
  {/if}
  {#if formation && readsCallsigns}
    <small>
      {#if looked?.problem}
        Failed to search callsigns: {looked.problem.message}
      {:else}
        Callsigns are searched in {formationName(formation)}.
      {/if}
    </small>
  {/if}
</Dialog>

<style>
  [role='option'] {
    justify-content: space-between;
    width: 100%;
    border: 0;
    text-align: left;
  }
  [role='option'] small {
    overflow-wrap: anywhere;
    text-align: right;
  }
  [aria-selected='true'] {
    outline: 1px solid var(--accent);
    outline-offset: -1px;
    background: var(--accent-ground);
  }
</style>
