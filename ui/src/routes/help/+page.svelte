<script lang="ts">
  import { to } from '#lib/address.ts';
  import Code from '#lib/components/Code.svelte';
  import Heading from '#lib/components/Heading.svelte';
  import Part from '#lib/components/Part.svelte';
  import { requestUrl } from '#lib/root.ts';
  import { destinations } from '#lib/shell/destinations.ts';

  const KEYS = [
    ['Ctrl K', 'Jump to a page, a callsign, a name, or anything pasted'],
    ['/', 'Filter the list'],
    ['j k', 'Next and previous row; Enter opens it'],
    ['a', 'Approve the open device in the inbox'],
    ['u', 'Switch between your time zone and UTC'],
    ['p', 'Pause or resume live updates'],
    ['?', 'This page'],
  ];
  const WORDS = [
    ['Organization', 'A tenant. It owns formations and sinks, and has its own audit log.'],
    ['Formation', 'One mesh of devices, with its root of trust.'],
    ['Journal', "The ordered log of all changes to an organization's documents."],
    ['Sink', 'Delivers the journal to another system.'],
    ['Dead letter', 'An event that a sink rejected, or that is blocked behind a rejected event.'],
    ['Redrive', 'To retry the delivery of dead letters.'],
    ['Quorum', 'More than half of the voting nodes. Every write requires a quorum.'],
  ];
</script>

<Heading title="Help" about="A page's URL is /_ followed by the API path of the resource that it shows.">
  <a class="button" href={to`/help/api`}>API reference</a>
  <a class="button" href={requestUrl('/openapi.json')} download>Download the OpenAPI document</a>
  <a class="button" href={requestUrl('/schemas')} download="schemas.json">
    Download the list of event schemas
  </a>
</Heading>
<div class="columns">
  <Part title="Keyboard shortcuts">
    <dl class="panel">
      {#each [...KEYS, ...destinations()
          .filter(({ key }) => key !== '?')
          .map(({ key, name }) => [`g ${key}`, `Go to ${name}`])] as [key, effect] (key)}
        <dt>
          <kbd>{key}</kbd>
        </dt>
        <dd>{effect}</dd>
      {/each}
    </dl>
    <p class="quiet">
      <a href={to`/session`}>Your preferences</a>
      can disable single-key shortcuts.
    </p>
  </Part>
  <Part title="Glossary">
    <dl class="panel">
      {#each WORDS as [word, meaning] (word)}
        <dt>{word}</dt>
        <dd>{meaning}</dd>
      {/each}
    </dl>
  </Part>
</div>
<div id="recovery">
  <Part title="Recovering from quorum loss">
    <p>Start the missing nodes with their disks. No data is lost, and the cluster recovers automatically.</p>
    <p>
      Only if they are permanently lost, create a new cluster from a surviving node. The last acknowledged
      writes may be lost.
    </p>
    <ol>
      <li>Stop all surviving nodes, and keep them stopped.</li>
      <li>Run the command below on each. It changes nothing. Choose the node that retains the most data.</li>
      <li>
        On that node, run it again with <code>--i-accept-data-loss=HASH</code>
        and the hash that it printed.
      </li>
      <li>Start that node. Move the others' data directories aside, and join them to it.</li>
    </ol>
    <Code label="On a stopped node" text="peat-gateway cluster recover --data-dir data" />
  </Part>
</div>
