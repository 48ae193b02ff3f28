<!-- @component The steps from a new installation to a delivered document, checked off as they are completed. -->
<script lang="ts">
  import { read } from '#lib/api/cache.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import type { InOrganization } from '#lib/api/routes.ts';
  import Part from '#lib/components/Part.svelte';
  import State from '#lib/components/State.svelte';
  import { createFormation, formationPage } from '#lib/formations/acts.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { inPlace } from '#lib/forms/acts.svelte.ts';
  import { createOrganization } from '#lib/organizations/acts.ts';
  import { createFirstSink } from '#lib/sinks/acts.ts';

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
      title: 'Add a sink',
      text: 'Changes flow to files, a webhook, Kafka, NATS, MQTT, Redis or Postgres.',
      done: !!usage?.sinks.used,
      act: organization && createFirstSink(organization),
    },
    {
      title: 'Connect a device',
      text: 'Run one command, and watch its first document arrive in the sink.',
      done: flow.sinks.some(({ delivered, acknowledged }) => delivered ?? acknowledged),
      href: organization && formation && `${formationPage({ ...organization, ...formation })}/connect`,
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
            <ActButton act={inPlace(step.act)} primary={step === next} />
          {:else if step.href}
            <a class={['button', { primary: step === next }]} href={step.href}>Connect a device</a>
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
