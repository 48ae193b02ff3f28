<!-- @component Rendered only after sign-in. Until then, the root layout shows the sign-in at every URL. -->
<script lang="ts">
  import { goto } from '$app/navigation';
  import { onMount } from 'svelte';
  import { param, to } from '#lib/address.ts';

  onMount(() => {
    if (param('window')) window.close();
    else void goto(to`/`, { replace: true });
  });
</script>

<p>You are signed in. You can close this window.</p>
