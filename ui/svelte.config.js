import adapter from '@sveltejs/adapter-static';

// The UI is a single file: during a rolling upgrade, a second request could reach a node with another build.
// Only the map's library is separate, and src/lib/map/library.ts checks its hash.
export default {
  compilerOptions: { warningFilter: ({ filename }) => !filename?.includes('.svelte-kit') },
  kit: {
    adapter: adapter({ pages: '.svelte-kit/site', fallback: 'index.html' }),
    output: { bundleStrategy: 'inline' },
    paths: { base: '/_', relative: false },
    // The default is the build time, which would make builds non-reproducible.
    version: { name: 'peat-gateway' },
  },
};
