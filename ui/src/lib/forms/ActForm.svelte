<!-- @component An action's dialog. Saves a draft, merges concurrent edits, and shows errors by field. -->
<script lang="ts">
  import { tick, untrack } from 'svelte';
  import { refreshShown } from '#lib/api/cache.ts';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { Problem } from '#lib/api/problem.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Code from '#lib/components/Code.svelte';
  import Dialog from '#lib/components/Dialog.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import SessionEnd from '#lib/components/SessionEnd.svelte';
  import Time from '#lib/components/Time.svelte';
  import Effects from '#lib/forms/Effects.svelte';
  import Fields from '#lib/forms/Fields.svelte';
  import { type Act, type ActDialog, type Finding, acts } from '#lib/forms/acts.svelte.ts';
  import type { Effect } from '#lib/forms/effects.ts';
  import { Entered, type FieldSpec, type Values, withoutKind } from '#lib/forms/fields.ts';
  import { mergeValues } from '#lib/forms/merge.ts';
  import { inFormWords } from '#lib/forms/wording.ts';
  import { withApproval } from '#lib/organizations/approvals.ts';
  import { withMarks } from '#lib/text/names.ts';

  const PASSWORD_IN_URL = /:\/\/[^/]*:.*@|password\s*=/;

  let { act, dialog }: { act: Act; dialog: ActDialog } = $props();

  const opened = untrack(() => dialog);
  const draftKey = `peat.draft ${session.current?.name} ${location.pathname} ${opened.title}`;
  const draft: { base: Values; values: Values } | null = JSON.parse(
    sessionStorage.getItem(draftKey) ?? 'null',
  );
  const preview = opened.preview?.();

  let base = $state.raw(draft?.base ?? opened.values ?? {});
  let values = $state<Values>({ ...(draft?.base ?? opened.values), ...draft?.values });
  let changed = $state<string[]>([]);
  let changedAt = $state<number>();
  let conflicts = $state<string[]>([]);
  let busy = $state(false);
  let problem = $state.raw<Problem>();
  let finding = $state.raw<Finding>();
  let warnings = $state.raw<string[]>([]);
  let effects = $state.raw<Effect[]>([]);

  const form = $derived(new Entered(values));
  const own = $derived(typeof dialog.fields === 'function' ? dialog.fields(form) : (dialog.fields ?? []));
  const fields = $derived<FieldSpec[]>(
    dialog.typed ? [...own, { name: 'typed', label: `Type ${withMarks(dialog.typed)} to confirm` }] : own,
  );
  const labelOf = (name: string) => own.find((field) => field.name === name)?.label;

  let shownKind = untrack(() => form.text('kind'));
  $effect.pre(() => {
    const kind = form.text('kind');
    if (kind === shownKind) return;
    untrack(() => {
      if (typeof dialog.fields === 'function') values = withoutKind(shownKind, dialog.fields, values, base);
    });
    shownKind = kind;
  });

  $effect(() => {
    // The action's own write also changes the stored values, and must not count as a concurrent edit.
    if (busy) return;
    const theirs = dialog.values ?? {};
    untrack(() => {
      const merged = mergeValues(base, theirs, values);
      if (!merged.changed.length) return;
      base = theirs;
      values = merged.values;
      effects = [];
      changed = merged.changed.filter(labelOf);
      // The time of a change made between saving a draft and opening this form is unknown.
      changedAt = theirs === opened.values ? undefined : connection.now;
      conflicts = [...new Set([...conflicts, ...merged.conflicts.filter(labelOf)])];
    });
  });

  function keepDraft() {
    finding = undefined;
    warnings = [];
    effects = [];
    const kept = own
      .filter(({ name, secret }) => !secret && !PASSWORD_IN_URL.test(form.text(name)))
      .map(({ name }) => [name, values[name]]);
    sessionStorage.setItem(draftKey, JSON.stringify({ base, values: Object.fromEntries(kept) }));
  }

  function close() {
    sessionStorage.removeItem(draftKey);
    acts.open = undefined;
  }

  function resolve(name: string, value: string) {
    values[name] = value;
    conflicts = conflicts.filter((other) => other !== name);
  }

  function validate() {
    // The form may have been opened before the obstacle arose.
    const obstacle = acts.obstacle(act);
    if (obstacle) throw new Error(obstacle);
    const missing = own.find(({ name, required }) => required && !form.text(name));
    if (missing) throw Problem.ofField(missing.name, `${missing.label} is required.`);
    if (conflicts.length) throw Problem.ofField(conflicts[0], 'Choose which value to keep.');
    if (dialog.typed && form.text('typed') !== withMarks(dialog.typed))
      throw Problem.ofField('typed', `Type ${withMarks(dialog.typed)} exactly.`);
  }

  async function attempt(work: () => Promise<unknown>) {
    if (busy) return;
    busy = true;
    problem = undefined;
    try {
      validate();
      await work();
    } catch (error) {
      problem = inFormWords(Problem.from(error), own);
      if (problem.status === 412) await refreshShown();
      await tick();
      document.querySelector<HTMLElement>('dialog [aria-invalid=true]')?.focus();
    }
    busy = false;
  }

  async function submit() {
    if (dialog.warnings && !warnings.length) {
      warnings = await dialog.warnings(form, new Entered(base));
      if (warnings.length) return;
    }
    if (dialog.effects && !effects.length) {
      const found = await dialog.effects(form, new Entered(base));
      effects = found.some(({ impact }) => impact !== 'kept') ? found : [];
      if (effects.length) return;
    }
    const outcome = await withApproval(() => act.run(form, new Entered(base)));
    if (outcome?.keepsDraft) acts.open = undefined;
    else close();
    await acts.finish(outcome);
  }
</script>

<Dialog title={dialog.title} onclose={busy ? undefined : () => (acts.open = undefined)}>
  <form
    class="stack"
    oninput={keepDraft}
    onchange={keepDraft}
    onsubmit={(event) => {
      event.preventDefault();
      void attempt(submit);
    }}
  >
    {#if dialog.text}<p>{dialog.text}</p>{/if}
    {#if preview}
      {#await preview}
        <Notice tone="off">Checking what this affects…</Notice>
      {:then found}
        {#if typeof found === 'string'}
          <Notice tone={act.danger ? 'warn' : 'off'}>{found}</Notice>
        {:else}
          <Effects effects={found} />
        {/if}
      {:catch error}
        <Failure problem={Problem.from(error)} />
      {/await}
    {/if}
    {#if draft}<small>Your unsaved draft was restored. Cancel discards it.</small>{/if}
    <Fields {fields} bind:values {problem} />
    {#if changed.length && dialog.changedBy !== undefined}
      <Notice tone="off" role="status">
        {dialog.changedBy ?? 'Someone'} changed {changed.map(labelOf).join(', ')}
        <Time at={changedAt} only="age" absent="while you were editing" />.
      </Notice>
    {/if}
    {#each conflicts as name (name)}
      <Notice tone="warn">
        You both changed {labelOf(name)}. Their value is “{base[name]}”.
        {#snippet actions()}
          <button type="button" onclick={() => resolve(name, base[name])}>Use theirs</button>
          <button type="button" onclick={() => resolve(name, values[name])}>Keep mine</button>
        {/snippet}
      </Notice>
    {/each}
    {#if dialog.command}<Code label="Equivalent command" text={dialog.command(form)} />{/if}
    <footer class="stack">
      <SessionEnd />
      {#if finding}<Notice tone={finding.ok ? 'well' : 'warn'} role="status">{finding.text}</Notice>{/if}
      {#if warnings.length}<Notice tone="warn" role="status">{warnings.join(' ')}</Notice>{/if}
      {#if effects.length}<Effects {effects} />{/if}
      {#if problem}<Failure {problem} />{/if}
      <div class="row">
        {#if dialog.trial}
          <button
            type="button"
            aria-disabled={busy}
            onclick={() => attempt(async () => (finding = await dialog.trial?.run(form)))}
          >
            {dialog.trial.label}
          </button>
        {/if}
        <span class="grow quiet" role="status">{busy ? 'Working…' : ''}</span>
        <button type="button" disabled={busy} onclick={close}>Cancel</button>
        <button class={['primary', { danger: act.danger }]} aria-disabled={busy}>
          {dialog.submit}{warnings.length || effects.length ? ' anyway' : ''}
        </button>
      </div>
    </footer>
  </form>
</Dialog>

<style>
  footer {
    position: sticky;
    bottom: -20px;
    margin: 4px -20px -20px;
    padding: 12px 20px;
    border-top: var(--border);
    background: var(--ground);
  }
</style>
