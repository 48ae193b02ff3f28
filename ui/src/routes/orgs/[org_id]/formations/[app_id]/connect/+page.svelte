<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { Problem } from '#lib/api/problem.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Code from '#lib/components/Code.svelte';
  import Failure from '#lib/components/Failure.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Part from '#lib/components/Part.svelte';
  import QrCode from '#lib/components/QrCode.svelte';
  import Progress from '#lib/devices/Progress.svelte';
  import { KINDS, type Kind, type Setup, connectDevice, connectFields } from '#lib/devices/connect.ts';
  import { saveFile } from '#lib/download.ts';
  import Fields from '#lib/forms/Fields.svelte';
  import { acts, inPlace } from '#lib/forms/acts.svelte.ts';
  import { Entered, type Values } from '#lib/forms/fields.ts';
  import { inFormWords } from '#lib/forms/wording.ts';
  import { withApproval } from '#lib/organizations/approvals.ts';
  import { asSentence, withMarks } from '#lib/text/names.ts';

  let { params } = $props();
  const formation = $derived(read('/orgs/{org_id}/formations/{app_id}', params).data);
  const devices = $derived(
    session.may('certificate:read', params)
      ? read('/certificates', {}, { ...params, name: 'unit-', limit: 1000 }).data
      : [],
  );
  let kind = $state<Kind>('demo');
  let values = $state<Values>({});
  // The setup contains a secret, so it lives only as long as this page.
  let latest = $state.raw<Setup>();
  let problem = $state.raw<Problem>();
  let busy = $state(false);
  const setup = $derived(latest?.org_id === params.org_id && latest.app_id === params.app_id && latest);
  const act = $derived(formation && connectDevice(formation, kind, (prepared) => (latest = prepared)));
  const obstacle = $derived(act && acts.obstacle(act));

  $effect(() => {
    const numbers = devices?.map(({ node_id }) => Number(node_id.match(/^unit-(\d{1,9})$/)?.[1] ?? 0));
    if (numbers) values.node_id ??= `unit-${Math.max(0, ...numbers) + 1}`;
    if (formation) values.addresses ??= formation.mesh_addresses.join(', ');
  });

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (!act || busy || obstacle) return;
    busy = true;
    problem = undefined;
    try {
      const outcome = await withApproval(() => act.run(new Entered(values), new Entered({})));
      // Staying on the page keeps the form while an approval is pending.
      await acts.finish({ ...outcome, next: outcome?.next && inPlace(outcome.next) });
    } catch (error) {
      problem = inFormWords(Problem.from(error), connectFields(kind));
    }
    busy = false;
  }

  function startOver() {
    latest = undefined;
    values = { addresses: values.addresses };
  }
</script>

{#each formation?.warnings ?? [] as warning (warning)}
  <Notice tone="warn">{asSentence(warning)}</Notice>
{/each}
{#if setup}
  {const { label, text, code, note, file } = $derived(setup.instructions)}
  <div class="columns">
    <Part title="Connect {withMarks(setup.name)}" about={note}>
      <div class="stack">
        <Code {label} {text} />
        <QrCode text={code[0]} label={code[1]} />
        <div class="row">
          {#if file}<button onclick={() => saveFile(file, `${text}\n`)}>Save as file</button>{/if}
          <button onclick={startOver}>Connect another device</button>
        </div>
      </div>
    </Part>
    <Part title="Progress"><div class="stack"><Progress {setup} /></div></Part>
  </div>
{:else if act}
  <Part title="Connect a device">
    <form class="stack" onsubmit={submit}>
      <div class="kinds" role="radiogroup" aria-label="Kind of device">
        {#each Object.entries(KINDS) as [value, { title, text }] (value)}
          <label class="panel">
            <input type="radio" name="kind" {value} bind:group={kind} />
            <span>
              <strong>{title}</strong>
              <br />
              <span class="quiet">{text}</span>
            </span>
          </label>
        {/each}
      </div>
      <Fields fields={connectFields(kind)} bind:values {problem} />
      {#if kind !== 'demo'}
        <p class="quiet">
          This exports the formation's shared key, which is recorded in the audit log.
          {#if formation?.enrollment.mesh_access === 'automatic'}
            Once a formation has issued a certificate, every new device needs one.
          {:else if formation?.shared_port && kind === 'peat-protocol'}
            On the shared port, the device can't connect without its endpoint ID.
          {/if}
        </p>
      {/if}
      {#if problem}<Failure {problem} />{/if}
      <div class="row">
        <button class="primary" aria-disabled={busy || !!obstacle}>{act.label}</button>
        <span class="quiet" role="status">{busy ? 'Working…' : obstacle}</span>
      </div>
    </form>
  </Part>
{/if}

<style>
  form {
    max-width: 860px;
  }
  .kinds {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 220px), 1fr));
    gap: 12px;
  }
  label {
    display: flex;
    gap: 10px;
    cursor: pointer;
  }
  label:has(:checked) {
    border-color: var(--accent);
    background: var(--accent-ground);
  }
  input {
    width: 16px;
    height: 20px;
    min-height: 0;
    margin: 0;
    flex: none;
  }
</style>
