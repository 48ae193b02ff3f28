<script lang="ts">
  import { goto } from '$app/navigation';
  import { tick, untrack } from 'svelte';
  import { read } from '$lib/api/cache';
  import { urlOf } from '$lib/api/routes';
  import Dialog from '$lib/components/Dialog.svelte';
  import Failure from '$lib/components/Failure.svelte';
  import Name from '$lib/components/Name.svelte';
  import { acts } from '$lib/forms/acts.svelte';
  import { destinations } from '$lib/shell/destinations';
  import { pageOfPasted, pageOfPath } from '$lib/shell/pasted';
  import { inWords } from '$lib/text/names';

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
  const searching = $derived(!!search && !search.data && !search.problem);
  const link = (name: string, note: string, href: string): Entry => ({
    name,
    note,
    choose: () => goto(href),
  });

  const entries = $derived.by(() => {
    if (pasted) return [link(pasted, 'URL', pasted)];
    const local = [
      ...destinations().map(({ name, href }) => link(name, 'page', href)),
      ...[...acts.offered].map((act) => ({
        name: act().label,
        note: 'on this page',
        choose: () => acts.begin(act),
      })),
    ];
    const found = search?.data?.map(({ kind, name, path, org_id, app_id }) =>
      link(name, `${inWords(kind)} ${[org_id, app_id].filter(Boolean).join('/')}`, pageOfPath(path, app_id)),
    );
    const audit = destinations().find(({ name }) => name === 'Audit');
    const inAudit =
      audit && search && !searching
        ? [
            link(text, 'text in the audit log', urlOf(audit.href, {}, { text })),
            link(text, 'request ID in the audit log', urlOf(audit.href, {}, { request_id: text })),
          ]
        : [];
    return [
      ...local.filter(({ name }) => name.toLowerCase().includes(text.toLowerCase())),
      ...(found ?? []),
      ...inAudit,
    ];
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
      placeholder="Name, key, ID or URL"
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
</Dialog>

<style>
  [role='option'] {
    justify-content: space-between;
    width: 100%;
    border: 0;
    text-align: left;
  }
  [aria-selected='true'] {
    outline: 1px solid var(--accent);
    outline-offset: -1px;
    background: var(--accent-ground);
  }
</style>
