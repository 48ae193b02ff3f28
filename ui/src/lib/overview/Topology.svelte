<!-- @component The data flow from the formations through the leader to the sinks. Three lists on a phone. -->
<script lang="ts">
  import { to } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { flow } from '#lib/api/flow.svelte.ts';
  import { session } from '#lib/api/session.svelte.ts';
  import {
    hasMajority,
    majoritySummary,
    memberState,
    membersByName,
    stopVerdict,
  } from '#lib/cluster/members.ts';
  import Name from '#lib/components/Name.svelte';
  import State from '#lib/components/State.svelte';
  import { type Tone, ifCurrent, orUnknown } from '#lib/components/tone.ts';
  import { formationName, formationPage } from '#lib/formations/acts.ts';
  import { allCompleteness, completenessState } from '#lib/formations/completeness.ts';
  import { currentOrganization } from '#lib/shell/current.ts';
  import { isTroubled, sinkName, sinkState } from '#lib/sinks/states.ts';
  import { inWords } from '#lib/text/names.ts';
  import { amount, counted } from '#lib/text/units.ts';

  interface Box {
    name: string;
    href: string;
    tone: Tone;
    state: string;
    note: string;
    leads?: boolean;
  }

  /** Maximum number of formations or sinks per column. The column heading links to the rest. */
  const BOXES_MAX = 5;

  const chosen = $derived(currentOrganization());
  const cluster = $derived(session.may('cluster:read') ? read('/cluster', {}).data : undefined);

  const busiest = $derived(
    session.maySomewhere('formation:read')
      ? read('/formations', {}, { sort: '-connected', limit: BOXES_MAX })
      : undefined,
  );
  const loading = $derived(busiest && !busiest.data && !busiest.problem);
  const formations = $derived.by(() => {
    const completeness = allCompleteness()?.data ?? [];
    const incomplete = completeness.filter(({ status }) => status === 'incomplete');
    const shown = new Map([...incomplete, ...(busiest?.data ?? [])].map((one) => [formationName(one), one]));
    return [...shown].slice(0, BOXES_MAX).map(([name, one]): Box => {
      const report = completeness.find((other) => formationName(other) === name);
      const connected = 'connected' in one ? one.connected : 0;
      const silent = read('/orgs/{org_id}/formations/{app_id}/presence', one).data?.silent;
      const state = (): { tone: Tone; text: string } => {
        if (silent && report?.status !== 'incomplete')
          return { tone: 'warn', text: `${amount(silent)} silent` };
        if (report && (report.status === 'incomplete' || ifCurrent(report.status !== 'complete')))
          return { tone: completenessState(report).tone, text: inWords(report.status) };
        if (one.status === 'suspended') return { tone: 'off', text: one.status };
        return { tone: connected ? 'well' : 'off', text: `${amount(connected)} connected` };
      };
      const { tone, text } = orUnknown(state());
      const size = 'documents' in one ? counted(one.documents, 'document') : counted(one.gap_count, 'gap');
      return {
        name: one.app_id,
        href: formationPage(one),
        tone,
        state: text,
        note: `${one.org_id} · ${size}`,
      };
    });
  });
  const nodes = $derived(
    cluster
      ? membersByName(cluster).map((node): Box => ({
          name: node.name,
          href: to`/cluster/members/${node.node_id}`,
          tone: memberState(cluster, node).tone,
          state: memberState(cluster, node).text,
          note: stopVerdict(node) + (node.reachable && node.lag ? ` · lag ${amount(node.lag)}` : ''),
          leads: node.node_id === cluster.leader && hasMajority(cluster),
        }))
      : [
          {
            name: 'Gateway',
            href: to`/help`,
            tone: 'off',
            state: '',
            note: 'No permission to view nodes',
            leads: true,
          } satisfies Box,
        ],
  );
  const sinks = $derived(
    flow.sinks
      .toSorted((one, other) => Number(isTroubled(other)) - Number(isTroubled(one)))
      .map((sink): Box => ({
        name: sinkName(sink),
        href: to`/orgs/${sink.org_id}/sinks/${sink.sink_id}`,
        tone: sinkState(sink.state, sink.warnings).tone,
        state: sinkState(sink.state, sink.warnings).label,
        note: `${sink.org_id} · ${sink.kind} · ${sink.dead_letters ? counted(sink.dead_letters, 'dead letter') : `lag ${amount(sink.behind)}`}`,
      })),
  );

  const rows = $derived(
    Math.max(nodes.length, Math.min(BOXES_MAX, Math.max(formations.length, sinks.length))),
  );
  const middle = (index: number, count: number) => (rows - count) / 2 + index + 0.5;
  const leader = $derived(nodes.findIndex(({ leads }) => leads));
  const further = (total = 0) => (total > BOXES_MAX ? `${BOXES_MAX} of ${amount(total)}` : '');
</script>

{#snippet column(title: string, href: string | false, note: string, boxes: Box[], failed = false)}
  <div class="column">
    <h2>
      {#if href}<a {href}>{title}</a>{:else}{title}{/if}
      <small>{note}</small>
    </h2>
    <ul>
      {#each boxes as box (box.href)}
        <li>
          <a class={['panel', { leads: box.leads }]} href={box.href}>
            <strong class="clip"><Name text={box.name} /></strong>
            <small><State tone={box.tone} text={box.state} /></small>
            <small class="note clip">{box.note}</small>
          </a>
        </li>
      {:else}
        {#if !loading}
          <li class="panel none quiet">{failed ? 'Unknown' : href ? 'None yet' : 'No permission to view'}</li>
        {/if}
      {/each}
    </ul>
  </div>
{/snippet}

{#snippet wires(boxes: Box[], outer: number)}
  {const hub = $derived(middle(leader, nodes.length))}
  <svg viewBox="0 0 2 {rows}" preserveAspectRatio="none" aria-hidden="true" style:--rows={rows}>
    {#each leader < 0 ? [] : boxes as { href, tone }, index (href)}
      {const y = $derived(middle(index, boxes.length))}
      <path
        d="M{outer} {y}C1 {y} 1 {hub} {2 - outer} {hub}"
        style:stroke="var(--{tone === 'well' ? 'accent' : tone})"
        stroke-dasharray={tone === 'well' ? undefined : '3 4'}
      />
    {/each}
  </svg>
{/snippet}

<section aria-label="Formations, nodes and sinks">
  {@render column(
    'Formations',
    session.maySomewhere('formation:read') && (chosen ? to`/orgs/${chosen}` : to`/orgs`),
    further(busiest?.total),
    formations,
    !!busiest?.problem,
  )}
  {@render wires(formations, 0)}
  {@render column('Nodes', !!cluster && to`/cluster`, cluster ? majoritySummary(cluster) : '', nodes)}
  {@render wires(sinks.slice(0, BOXES_MAX), 2)}
  {@render column(
    'Sinks',
    session.may('sink:read', { org_id: chosen }) && (chosen ? to`/orgs/${chosen}/sinks` : to`/orgs`),
    further(sinks.length),
    sinks.slice(0, BOXES_MAX),
    flow.failed,
  )}
</section>

<style>
  .column {
    display: flex;
    flex-direction: column;
    min-width: 0;
  }
  h2 {
    min-height: 32px;
  }
  h2 a {
    margin-right: 4px;
    padding-block: 4px;
    color: inherit;
    text-decoration-color: var(--line);
    text-underline-offset: 4px;
  }
  ul {
    margin-block: auto;
    padding: 0;
    list-style: none;
  }
  li {
    height: 4rem;
    padding-block: 4px;
  }
  li a {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-content: center;
    align-items: baseline;
    column-gap: 8px;
    height: 100%;
    padding: 0 12px;
    color: inherit;
    text-decoration: none;
    &:hover {
      background: var(--raised);
    }
    &.leads {
      border-color: var(--accent);
      background: var(--accent-ground);
    }
  }
  .note {
    grid-column: 1 / -1;
    font-variant-numeric: tabular-nums;
  }
  .none {
    align-content: center;
    border-style: dashed;
    text-align: center;
  }
  svg {
    display: none;
    align-self: end;
    width: 100%;
    height: calc(var(--rows) * 4rem);
  }
  path {
    fill: none;
    stroke-width: 1.5;
    vector-effect: non-scaling-stroke;
  }
  @media (width >= 1080px) {
    section {
      grid-template-columns: 1fr 8% 1fr 8% 1fr;
      gap: 0;
    }
    h2 {
      white-space: nowrap;
    }
    svg {
      display: block;
    }
  }
</style>
