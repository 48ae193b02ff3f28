<!-- @component Marks a version for which the time of arrival stands in, because the device's is wrong or missing. -->
<script lang="ts">
  import type { Schemas } from '#lib/api/routes.ts';
  import State from '#lib/components/State.svelte';
  import { duration } from '#lib/text/units.ts';

  interface Props {
    time?: Schemas['DeviceTimeView'] | null;
    /** Set if other versions have a time. Otherwise, lacking one is normal. */
    isExpected?: boolean;
  }
  let { time, isExpected = false }: Props = $props();
</script>

{#if time?.ahead_ms}
  <State tone="warn" text="clock {duration(time.ahead_ms)} ahead" />
{:else if time?.fallback === 'implausible'}
  <State tone="warn" text="implausible device time" />
{:else if time?.fallback && isExpected}
  <State tone="off" text="no device time" />
{/if}
