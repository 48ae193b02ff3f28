<!-- @component Follows one new device until a sink has delivered its first document. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { to } from '#lib/address.ts';
  import { invalidateWhere, read } from '#lib/api/cache.ts';
  import { readOnce } from '#lib/api/client.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import type { Schemas } from '#lib/api/routes.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import Icon from '#lib/components/Icon.svelte';
  import Id from '#lib/components/Id.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import State from '#lib/components/State.svelte';
  import { certificatePage } from '#lib/devices/certificates.ts';
  import { type Setup, certify } from '#lib/devices/connect.ts';
  import { JournalTail } from '#lib/documents/journal.svelte.ts';
  import { formationPage } from '#lib/formations/acts.ts';
  import ActButton from '#lib/forms/ActButton.svelte';
  import { type Act, inPlace } from '#lib/forms/acts.svelte.ts';
  import { createFirstSink } from '#lib/sinks/acts.ts';
  import { type Sink, isTroubled, sinkName, sinkState } from '#lib/sinks/states.ts';
  import { asSentence } from '#lib/text/names.ts';

  type JournalEvent = Schemas['EventView'];
  /** The watch stream doesn't report rejections, and the usual polling is too slow for someone who waits. */
  const GAPS_POLL_MS = 1500;

  let { setup }: { setup: Setup } = $props();
  const { org_id, app_id, name } = $derived(setup);
  const scope = $derived({ org_id, app_id });
  const readsEvents = $derived(session.may('journal:read', { org_id }));
  const readsSinks = $derived(session.may('sink:read', { org_id }));

  const certificate = $derived(
    session.may('certificate:read', scope)
      ? read('/certificates', {}, { ...scope, name, limit: 1 }).data?.find(({ node_id }) => node_id === name)
      : undefined,
  );
  const pending = $derived(
    session.may('enrollment:read', scope) &&
      read('/enrollments', {}, { ...scope, state: 'waiting' }).data?.some(({ node_id }) => node_id === name),
  );
  const peer = $derived(
    read('/orgs/{org_id}/formations/{app_id}/peers', scope).data?.find(({ endpoint_id, node_id }) =>
      certificate
        ? endpoint_id === certificate.public_key
        : setup.anonymous && !node_id && !setup.known.includes(endpoint_id),
    ),
  );
  const obstacles = $derived(
    peer?.connected
      ? []
      : (read('/completeness', {}, scope).data?.[0]?.gaps ?? []).filter((gap) => !gap.document),
  );
  const sinks = $derived(readsSinks ? read('/orgs/{org_id}/sinks', { org_id }).data : undefined);
  const troubled = $derived(flow.sinks.filter((sink) => sink.org_id === org_id && isTroubled(sink)));

  const tail = new JournalTail();
  let first = $state.raw<JournalEvent>();
  let deliveredTo = $state.raw<Sink>();
  let checking = false;
  /** The pairs of a sink and a document that its filter excludes. */
  const excluded: string[] = [];

  $effect(() => {
    if (peer?.connected) return;
    const timer = setInterval(() => invalidateWhere((path) => path === '/completeness'), GAPS_POLL_MS);
    return () => clearInterval(timer);
  });
  $effect(() => {
    if (readsEvents && !deliveredTo)
      return tail.follow(org_id, setup.after, (event) => event.app_id === app_id);
  });
  $effect(() => {
    const senders = [name, peer?.endpoint_id];
    const own = (tail.events ?? []).filter(({ received_from: from }) => from && senders.includes(from));
    first ??= own.at(-1);
    if (!deliveredTo) void findDelivery(own);
  });

  /** Asks about each sink whose cursor has passed an event, because it may have skipped that. */
  async function findDelivery(events: JournalEvent[]): Promise<void> {
    const candidates = (sinks ?? []).flatMap((sink) => {
      const acknowledged = flow.latest[org_id]?.sinks[sink.sink_id]?.acknowledged ?? 0;
      const passed = events.filter(({ sequence }) => sequence <= acknowledged);
      const unasked = passed.filter(
        ({ document_id }) => !excluded.includes(`${sink.sink_id} ${document_id}`),
      );
      return unasked.slice(-1).map(({ document_id }) => ({ sink, document_id }));
    });
    if (checking) return;
    checking = true;
    for (const { sink, document_id } of candidates) {
      // After a failure, the next update of the flow tries again.
      const [delivery] = await readOnce(
        '/orgs/{org_id}/sinks/{sink_id}/deliveries/{document_id}',
        { ...sink, document_id },
        { app_id },
      ).catch(() => []);
      if (delivery?.state === 'delivered') deliveredTo ??= sink;
      if (delivery?.state === 'excluded') excluded.push(`${sink.sink_id} ${document_id}`);
    }
    checking = false;
  }

  const admit = (key: string): Act => ({
    label: `Admit as ${name}`,
    permission: 'certificate:issue',
    scope,
    run: async () => void (await certify(scope, name, key)),
  });
</script>

{#snippet step(title: string, done: unknown, detail: Snippet)}
  <li>
    <span class={['mark', { done }]}>
      {#if done}<Icon name="check" size={20} />{:else}<State tone="off" />{/if}
    </span>
    <div class="grow">
      <strong>
        {title}
        <span class="unseen">({done ? 'done' : 'not yet'})</span>
      </strong>
      <p class="quiet">{@render detail()}</p>
    </div>
  </li>
{/snippet}

{#snippet enrolled()}
  {#if certificate}
    <a href={certificatePage(scope, name)}><Name text={name} /></a>
    {certificate.revoked ? 'was revoked.' : 'has a certificate.'}
  {:else if peer}
    This formation admitted the device without a certificate.
  {:else if pending}
    The device is waiting for <a href={to`/inbox`}>an operator's approval</a>
    .
  {:else if !session.may('certificate:read', scope)}
    Unknown: you don't have permission to read certificates.
  {:else}
    Start the device. This page updates by itself.
  {/if}
{/snippet}
{#snippet connected()}
  {#if peer}
    {peer.connected ? 'From' : 'Offline now. Last seen at'} {peer.addresses.join(', ')}.
  {:else}
    The device must reach the gateway over UDP.
  {/if}
{/snippet}
{#snippet written()}
  {#if first}
    <a href="{formationPage(scope)}/documents/{encodeURIComponent(first.document_id)}">
      <Name text={first.document_id} />
    </a>
  {:else if readsEvents}
    {tail.problem ? asSentence(tail.problem.message) : 'Waiting for the device to write.'}
  {:else}
    Unknown: you don't have permission to read the journal.
  {/if}
{/snippet}
{#snippet delivered()}
  {#if deliveredTo}
    To <a href={to`/orgs/${org_id}/sinks/${deliveredTo.sink_id}`}><Name text={sinkName(deliveredTo)} /></a>
  {:else if !readsSinks || !readsEvents}
    Unknown: you don't have permission to read the journal and the sinks.
  {:else if sinks?.length === 0}
    This organization has no sink yet. <ActButton act={inPlace(createFirstSink({ org_id }))} inRow />
  {:else if troubled.length}
    {const [sink] = $derived(troubled)}
    <a href={to`/orgs/${org_id}/sinks/${sink.sink_id}`}><Name text={sinkName(sink)} /></a>
    {sinkState(sink.state, sink.warnings).phrase}.
  {:else}
    Waiting for a sink to accept the device's next change.
  {/if}
{/snippet}

<ol class="panel" aria-label="Progress" aria-live="polite">
  {@render step('Enrolled', certificate ? !certificate.revoked : peer, enrolled)}
  {@render step('Connected', peer?.connected, connected)}
  {@render step('First document', first, written)}
  {@render step('First delivery', deliveredTo, delivered)}
</ol>
{#each obstacles as { reason, device, detail, remedy } (`${reason} ${device} ${detail}`)}
  {const admissible = $derived(setup.anonymous && !certificate && reason === 'device_rejected')}
  {#if !device || !certificate || device === certificate.public_key}
    <Notice tone="warn">
      <p>
        {#if device}Device <Id value={device} /> can't connect.{/if}
        {asSentence(detail)}
      </p>
      <p class="quiet">
        {admissible ? 'Admit it only if this is the endpoint ID of your device.' : asSentence(remedy)}
      </p>
      {#snippet actions()}
        {#if admissible && device}<ActButton act={admit(device)} inRow />{/if}
      {/snippet}
    </Notice>
  {/if}
{/each}

<style>
  ol {
    display: grid;
    gap: 12px;
    margin: 0;
    list-style: none;
  }
  li {
    display: flex;
    gap: 12px;
    min-width: 0;
  }
  .mark {
    display: grid;
    flex: 0 0 20px;
    place-content: center;
    height: 20px;
  }
  .done {
    color: var(--well);
  }
</style>
