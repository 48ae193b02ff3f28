import { defineParams } from '@sveltejs/kit/params';

export const params = defineParams({
  /** Matches the short URLs, such as `/_/map`, that lead to a page of the current formation or organization. */
  section: (name: string) => (['devices', 'map', 'documents', 'sinks'].includes(name) ? name : undefined),
});
