<script lang="ts">
  import { page } from '$app/state';
  import { to } from '#lib/address.ts';
  import Empty from '#lib/components/Empty.svelte';
  import Heading from '#lib/components/Heading.svelte';
</script>

<Heading title={page.status === 404 ? 'Page not found' : 'Failed to load this page'} />
<Empty text="A page's URL is /_ followed by the API path of the resource that it shows.">
  <a href={to`/`}>Go to the overview</a>
</Empty>
