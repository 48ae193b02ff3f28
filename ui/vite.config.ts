import adapter from '@sveltejs/adapter-static';
import { sveltekit } from '@sveltejs/kit/vite';
import { defineConfig, type Plugin } from 'vitest/config';
import { Balancer } from './tests/support/balancer.ts';

// With older targets, the build would rewrite `light-dark()` and break the theme switch.
const BROWSERS = ['chrome123', 'firefox135', 'safari18.4'];
/** Ports of the local nodes: from PEAT_URL if it is set, otherwise the ports of `.ci/dev`. */
const DEV_PORTS = process.env.PEAT_URL?.match(/(?<=:)\d+/g)?.map(Number) ?? [8080, 8081, 8082];

/** Proxies the API requests of `npm run dev` to the nodes, round-robin. */
const balance: Plugin = {
  name: 'balance',
  configureServer(server) {
    const balancer = new Balancer(DEV_PORTS);
    server.middlewares.use((request, response, next) =>
      /^\/(_|@|src\/|node_modules\/|\.svelte-kit\/)/.test(request.url ?? '')
        ? next()
        : balancer.forward(request, response),
    );
  },
};

// The UI is a single file: during a rolling upgrade, a second request could reach a node with another build.
// Only the map's library is separate, and src/lib/map/library.ts checks its hash.
const kit = sveltekit({
  compilerOptions: { warningFilter: ({ filename }) => !filename?.includes('.svelte-kit') },
  adapter: adapter({ pages: '.svelte-kit/site', fallback: 'index.html' }),
  output: { bundleStrategy: 'inline' },
  paths: { base: '/_', relative: false },
  // The default name is the build time, which would make builds non-reproducible. src/lib/api/build.ts detects upgrades.
  version: { name: 'peat-gateway', pollInterval: 0 },
});

export default defineConfig({
  plugins: [balance, kit],
  logLevel: 'warn',
  build: {
    target: BROWSERS,
    cssTarget: BROWSERS,
    reportCompressedSize: false,
    // The page is a single chunk by design, and scripts/package.js enforces its budget.
    chunkSizeWarningLimit: Infinity,
    rolldownOptions: { checks: { emptyImportMeta: false, bundlerTimings: false } },
  },
  test: { include: ['tests/unit/*.test.ts'], env: { TZ: 'Europe/Berlin' }, testTimeout: 60_000 },
});
