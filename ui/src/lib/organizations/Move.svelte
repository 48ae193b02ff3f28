<!-- @component How far an organization's move to a new cluster has come, and the next step. -->
<script lang="ts">
  import { type Schemas, urlOf } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Code from '#lib/components/Code.svelte';
  import Export from '#lib/components/Export.svelte';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import { moveSteps } from '#lib/organizations/move.ts';
  import { inWords } from '#lib/text/names.ts';
  import { commandLine } from '#lib/text/shell.ts';

  let { org_id, move }: { org_id: string; move: Schemas['MoveView'] } = $props();

  const EXPLANATIONS: Record<string, string | undefined> = {
    running: 'If this cluster is too small, the organization can move without enrolling its devices again.',
    stopping: 'The organization accepts no changes, and its sinks are stopping.',
    stopped: 'Restore the snapshot as a new cluster. Then hand the organization over with its receipt.',
    handed_over: 'This copy is outdated. Delete it once the new cluster runs and has been backed up.',
    arrived: 'Hand the organization over on the old cluster. Then accept it here with the release code.',
  };
</script>

<Part title="Move to a new cluster" offers={moveSteps(org_id, move.state)}>
  <p>
    {#if move.state !== 'running'}<State tone="warn" text={inWords(move.state)} />{/if}
    {EXPLANATIONS[move.state]}
  </p>
  {#if move.state === 'stopped' && session.may('cluster:save-snapshot')}
    <div class="row">
      <Export path={urlOf('/orgs/{org_id}/move/snapshot', { org_id })}>Download the snapshot</Export>
    </div>
    <Code
      label="On the first node of the new cluster, run"
      text={commandLine('snapshot restore', ['FILE'], { 'data-dir': 'moved' })}
    />
  {:else if move.state === 'arrived' && move.receipt}
    <Code label="Receipt" text={move.receipt} />
  {/if}
</Part>
