<script lang="ts">
  import { to } from '$lib/address';
  import Code from '$lib/components/Code.svelte';
  import Heading from '$lib/components/Heading.svelte';
  import Part from '$lib/components/Part.svelte';
  import { destinations } from '$lib/shell/destinations';

  const KEYS = [
    ['Ctrl K', 'Jump to a page, a name, or anything pasted'],
    ['/', 'Filter the list'],
    ['j k', 'Next and previous row; Enter opens it'],
    ['a', 'Approve the open device in the inbox'],
    ['u', 'Switch between your time zone and UTC'],
    ['p', 'Stop or resume live updates'],
    ['?', 'This page'],
  ];
  const WORDS = [
    ['Organisation', 'A tenant. It owns formations and sinks, and has its own audit log.'],
    ['Formation', 'One mesh of devices, with its root of trust.'],
    ['Journal', "All changes of an organisation's documents, in order."],
    ['Sink', 'Delivers the journal to another system.'],
    ['Dead letter', 'An event that a sink refused, or that waits behind such an event.'],
    ['Redrive', 'To send dead letters again.'],
    ['Majority', 'More than half of the voting nodes. Every change needs one.'],
  ];
</script>

<Heading title="Help" about="A page's address is /_ followed by the API path of what it shows.">
  <a class="button" href="/openapi.json" download>Download the OpenAPI document</a>
</Heading>
<div class="columns">
  <Part title="Keys">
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
      can switch single keys off.
    </p>
  </Part>
  <Part title="Words">
    <dl class="panel">
      {#each WORDS as [word, meaning] (word)}
        <dt>{word}</dt>
        <dd>{meaning}</dd>
      {/each}
    </dl>
  </Part>
</div>
<div id="recovery">
  <Part title="When the majority is lost">
    <p>Start the missing nodes with their disks. Nothing is lost, and the cluster goes on by itself.</p>
    <p>
      Only if they are lost for good, make a new cluster from a node that is left. The last acknowledged
      writes may be lost.
    </p>
    <ol>
      <li>Stop all nodes that are left, and keep them stopped.</li>
      <li>Run the command below on each. It changes nothing. Choose the node that keeps most.</li>
      <li>
        There, run it again with <code>--i-accept-data-loss=HASH</code>
        and the hash that it showed.
      </li>
      <li>Start that node, and let the others join with empty data directories.</li>
    </ol>
    <Code label="On a stopped node" text="peat-gateway cluster recover --data-dir data" />
  </Part>
</div>
