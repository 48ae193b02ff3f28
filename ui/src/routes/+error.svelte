<script lang="ts">
  import { page } from '$app/state';
  import { to } from '$lib/address';
  import Empty from '$lib/components/Empty.svelte';
  import Heading from '$lib/components/Heading.svelte';
</script>

<Heading title={page.status === 404 ? 'No such page' : 'This page failed'} />
<Empty text="A page's address is /_ followed by the API path of what it shows.">
  <a href={to`/`}>Go to the overview</a>
</Empty>
