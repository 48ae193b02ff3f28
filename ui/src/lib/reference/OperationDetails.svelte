<!-- @component An operation's parameters, request body and responses. -->
<script lang="ts">
  import Members from '#lib/reference/Members.svelte';
  import Prose from '#lib/reference/Prose.svelte';
  import { type OpenApi, type Operation, membersOf, typeName } from '#lib/reference/openapi.ts';

  let { api, operation }: { api: OpenApi; operation: Operation } = $props();
  const parameters = $derived(
    (operation.parameters ?? []).map(({ name, schema = {}, description, required, in: place }) => ({
      name,
      schema,
      description,
      note: required ? `${place}, required` : place,
    })),
  );
  const messages = $derived([
    ...(operation.requestBody ? [{ title: 'Request body', ...operation.requestBody }] : []),
    ...Object.entries(operation.responses).map(([status, response]) => ({
      title: status === 'default' ? 'Other responses' : `Response ${status}`,
      ...response,
    })),
  ]);
</script>

<div class="stack">
  {#if operation.description}<p><Prose text={operation.description} /></p>{/if}
  <p class="quiet">
    <code>{operation.operationId}</code>
    {operation.security?.length ? 'requires a bearer token or a session.' : 'requires no bearer token.'}
  </p>
  {#if parameters.length}
    <h3>Parameters</h3>
    <Members {api} members={parameters} />
  {/if}
  {#each messages as { title, description, content, headers } (title)}
    <h3>
      {title}
      <small><Prose text={description} /></small>
    </h3>
    {#if headers}<p class="quiet">
        Headers: <code>{Object.keys(headers).join(', ')}</code>
      </p>{/if}
    {#each Object.entries(content ?? {}) as [mediaType, { schema = { } }] (mediaType)}
      <code class="quiet">{mediaType}: {typeName(api, schema)}</code>
      <Members {api} members={membersOf(api, schema)} />
    {/each}
  {/each}
</div>

<style>
  div {
    padding: 4px 0 16px 16px;
  }
</style>
