<!-- @component Explains why an earlier version may be missing, and how to keep future ones. -->
<script lang="ts">
  import type { InFormation } from '#lib/api/routes.ts';
  import { formationPage } from '#lib/formations/acts.ts';

  let { formation }: { formation: InFormation } = $props();
</script>

A latest-only document has earlier versions only if a
<a href="{formationPage(formation)}/policies">collection policy</a>
keeps them.
