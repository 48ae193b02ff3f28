<!-- @component The versions of a document that the gateway has stored, and its content as of a time. -->
<script lang="ts">
  import { page } from '$app/state';
  import { numberParam } from '#lib/address.ts';
  import { read } from '#lib/api/cache.ts';
  import { urlOf } from '#lib/api/routes.ts';
  import Code from '#lib/components/Code.svelte';
  import Filter from '#lib/components/Filter.svelte';
  import Loaded from '#lib/components/Loaded.svelte';
  import Name from '#lib/components/Name.svelte';
  import Notice from '#lib/components/Notice.svelte';
  import Skeleton from '#lib/components/Skeleton.svelte';
  import Table from '#lib/components/Table.svelte';
  import Time from '#lib/components/Time.svelte';
  import ClockFault from '#lib/documents/ClockFault.svelte';
  import ClockFilter from '#lib/documents/ClockFilter.svelte';
  import KeepVersionsHint from '#lib/documents/KeepVersionsHint.svelte';
  import VersionExports from '#lib/documents/VersionExports.svelte';
  import type { DocumentRef } from '#lib/documents/acts.ts';
  import { clockParam, hasDeviceTime, timeOf } from '#lib/documents/clock.ts';
  import { cellText } from '#lib/documents/columns.ts';
  import { type Version, readVersion } from '#lib/documents/versions.ts';
  import { prettyJson } from '#lib/text/json.ts';
  import { shortId } from '#lib/text/names.ts';
  import { clockTime, zoneName } from '#lib/text/time.ts';

  let { document }: { document: DocumentRef } = $props();
  const at = $derived(numberParam('at'));
  const clock = $derived(clockParam());
  const source = $derived(
    read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions', document, { clock }),
  );
  const isTimed = $derived(hasDeviceTime(source.data));
  /** Versions that arrived together have the same time, so a link also has the version's sequence. */
  const sequence = $derived(numberParam('version'));
  const exact = $derived(at && sequence ? readVersion(document, at, sequence, clock) : undefined);
  const selected = $derived(
    exact?.version ?? (at && source.data?.find((version) => timeOf(version, clock) <= at)),
  );
  const hrefOf = (version: Version) =>
    urlOf(
      page.url.pathname,
      {},
      {
        ...Object.fromEntries(page.url.searchParams),
        at: timeOf(version, clock),
        version: version.document_sequence,
      },
    );
</script>

<div class="row filters">
  <Filter name="at" label="As of ({zoneName()})" time />
  <ClockFilter isRelevant={isTimed} />
  <span class="grow wide-only"></span>
  {#if source.data?.length}
    <VersionExports {document} label="Export" hasPositions={source.data.some(({ position }) => position)} />
  {/if}
</div>
{#if at && exact?.version}
  {#if exact.version.content === null}
    <Notice tone="off">This version is a deletion, or wasn't kept.</Notice>
  {:else}
    <Code label="Content as of {clockTime(at)}" text={prettyJson(exact.version.content)} />
  {/if}
{:else if exact?.isLoading}
  <Skeleton />
{:else if at}
  {const past = $derived(
    read('/orgs/{org_id}/formations/{app_id}/documents/{document_id}', document, { at, clock }),
  )}
  <Loaded source={past}>
    {#snippet children({ content, deleted })}
      {#if deleted}
        <Notice tone="off">The document was deleted at that time.</Notice>
      {:else}
        <Code label="Content as of {clockTime(at)}" text={prettyJson(content)} />
      {/if}
    {/snippet}
    {#snippet gone()}
      <Notice tone="off">
        {past.problem?.code === 'version_not_kept'
          ? "The version at that time wasn't kept."
          : isTimed && !clock
            ? 'No version has a device time as early as that.'
            : "The gateway didn't have this document at that time."}
      </Notice>
    {/snippet}
  </Loaded>
{/if}
<Table
  label="Versions"
  {source}
  key={({ last_modified, document_sequence }) => `${last_modified}/${document_sequence}`}
  columns={[isTimed && !clock ? 'Device time' : 'Observed', 'Content']}
  empty="No versions are kept."
>
  {#snippet cells(version)}
    <td>
      <a
        href={hrefOf(version)}
        aria-current={(selected && version.document_sequence === selected.document_sequence) || undefined}
      >
        <Time at={timeOf(version, clock)} only="clock" />
      </a>
      {#if isTimed}
        <p class="quiet">
          {#if version.device_time?.fallback}
            <ClockFault time={version.device_time} isExpected />
          {:else if clock}
            written <Time at={timeOf(version)} only="clock" />
          {:else}
            observed <Time at={version.last_modified} only="clock" />
          {/if}
        </p>
      {/if}
      {#if version.received_from}
        <p class="quiet"><Name text={version.received_from.replace(/^[0-9a-f]{64}$/, shortId)} /></p>
      {/if}
    </td>
    <td>
      {#if version.content === null}
        <span class="quiet">deleted, or not kept</span>
      {:else}
        <code><Name text={cellText(version.content)} /></code>
      {/if}
    </td>
  {/snippet}
</Table>
{#if source.data && source.data.length < 2}<p class="quiet"><KeepVersionsHint formation={document} /></p>{/if}
