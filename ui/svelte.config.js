import adapter from '@sveltejs/adapter-static';

// The UI is one file: during a rolling upgrade, a second request could meet a node of another build.
export default {
  compilerOptions: { warningFilter: ({ filename }) => !filename?.includes('.svelte-kit') },
  kit: {
    adapter: adapter({ pages: '.svelte-kit/site', fallback: 'index.html' }),
    output: { bundleStrategy: 'inline' },
    paths: { base: '/_', relative: false },
    // The default is the time of the build, which would make each build differ.
    version: { name: 'peat-gateway' },
  },
};
