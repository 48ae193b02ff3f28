<!-- @component The four setup steps of a new installation, checked off as they are completed. -->
<script lang="ts">
  import { read } from '$lib/api/cache';
  import type { InOrganization } from '$lib/api/routes';
  import Part from '$lib/components/Part.svelte';
  import State from '$lib/components/State.svelte';
  import { createToken } from '$lib/devices/tokens';
  import { createFormation } from '$lib/formations/acts';
  import ActButton from '$lib/forms/ActButton.svelte';
  import { createOrganization } from '$lib/organizations/acts';
  import { createSink } from '$lib/sinks/acts';

  let { organization }: { organization?: InOrganization } = $props();
  const usage = $derived(organization && read('/orgs/{org_id}/usage', organization).data);
  const formation = $derived(usage?.by_formation[0]);
  const steps = $derived([
    {
      title: 'Create an organization',
      text: 'It owns formations and sinks, and has its own audit log.',
      done: !!organization,
      act: createOrganization(),
    },
    {
      title: 'Create a formation',
      text: 'One mesh, with its root of trust stored encrypted in the gateway.',
      done: !!formation,
      act: organization && createFormation(organization),
    },
    {
      title: 'Create a token',
      text: 'Devices present it to get a certificate.',
      done: usage?.by_formation.some(
        ({ tokens, certificates, documents }) => tokens || certificates.used || documents.used,
      ),
      act: organization && formation && createToken({ ...organization, ...formation }),
    },
    {
      title: 'Add a sink',
      text: 'Changes flow to Kafka, NATS, Redis, Postgres, a webhook or files.',
      done: !!usage?.sinks.used,
      act: organization && createSink(organization),
    },
  ]);
  const next = $derived(steps.find(({ done }) => !done));
</script>

{#if next && (!organization || usage)}
  <Part title="Getting started">
    <ol class="figures">
      {#each steps as step, index (index)}
        <li class="panel">
          <strong>{index + 1}. {step.title}</strong>
          <p class="grow quiet">{step.text}</p>
          {#if step.done}
            <State tone="well" text="done" />
          {:else if step.act}
            <ActButton act={step.act} primary={step === next} />
          {/if}
        </li>
      {/each}
    </ol>
  </Part>
{/if}

<style>
  ol {
    padding: 0;
  }
  li {
    display: flex;
    flex-direction: column;
    align-items: start;
    gap: 8px;
  }
</style>
