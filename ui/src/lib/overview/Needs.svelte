<script lang="ts">
  import Copy from '#lib/components/Copy.svelte';
  import State from '#lib/components/State.svelte';
  import Time from '#lib/components/Time.svelte';
  import ActButton from '#lib/forms/ActButton.svelte';
  import type { Need } from '#lib/overview/needs.ts';
  import { isoTime } from '#lib/text/time.ts';

  let { needs }: { needs: Need[] } = $props();

  /** Returns a stable key, so that a row keeps its element and focus when other rows are added or removed. */
  function keyOf(index: number): string {
    const { act, href } = needs[index];
    return act?.label ?? `${href} ${needs.slice(0, index).filter((need) => need.href === href).length}`;
  }

  const ticket = ({ text, detail, since, href }: Need) =>
    [since ? `${text} since ${isoTime(since)}` : text, detail, location.origin + href]
      .filter(Boolean)
      .join('\n');
</script>

<ul class="panel">
  {#each needs as { tone, text, detail, since, href, act }, index (keyOf(index))}
    <li style:background="var(--{tone}-ground)">
      <a class="grow" {href}>
        <State {tone} />
        <span class="grow text">
          <strong>{text}</strong>
          <span class="quiet">{detail}</span>
        </span>
        {#if since}<small class="wide-only"><Time at={since} /></small>{/if}
        {#if !act}
          <span class="look wide-only">View</span>
        {/if}
      </a>
      {#if act}<ActButton {act} />{/if}
      <Copy text={ticket(needs[index])} label="Copy for a ticket" icon />
    </li>
  {/each}
</ul>

<style>
  ul {
    padding: 0;
    overflow: hidden;
  }
  li {
    display: flex;
    align-items: center;
    gap: 12px;
    padding-inline: 16px 8px;
    outline: 1px solid transparent;
    outline-offset: -1px;
  }
  li + li {
    border-top: var(--border);
  }
  a {
    display: flex;
    align-items: baseline;
    gap: 12px;
    padding-block: 9px;
    outline-offset: -2px;
    color: inherit;
    text-decoration: none;
  }
  .text {
    display: -webkit-box;
    overflow: hidden;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 5;
    line-clamp: 5;
  }
  .quiet {
    font-size: 0.8125rem;
  }
  strong {
    display: block;
    font-weight: 500;
  }
  small,
  .look {
    flex: none;
    align-self: center;
  }
  .look {
    color: var(--accent);
    font-weight: 500;
  }
  a:hover .look {
    text-decoration: underline;
  }
</style>
