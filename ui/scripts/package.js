// Packages the built page for embedding in the gateway: two encodings, the map's library and the
// Content-Security-Policy.

import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { brotliCompressSync, gzipSync } from 'node:zlib';
import { build } from 'vite';

const BROTLI_KIB_MAX = 250;
const MAP_LIBRARY_GZIP_KIB_MAX = 1200;
/** The placeholder in src/lib/map/library.ts. */
const MAP_LIBRARY_INTEGRITY = 'MAP_LIBRARY_INTEGRITY';
/** SvelteKit fixes this when it builds, but a proxy may add a path before it. See src/lib/root.ts. */
const ROUTER_BASE = 'base: "/_"';

const hashOf = (text) => `sha256-${createHash('sha256').update(text).digest('base64')}`;

async function buildMapLibrary() {
  const [{ output }] = await build({
    configFile: false,
    logLevel: 'warn',
    build: {
      lib: { entry: 'src/lib/map/library.bundle.ts', name: 'peatMapLibrary', formats: ['iife'] },
      write: false,
      reportCompressedSize: false,
      rolldownOptions: { checks: { bundlerTimings: false } },
    },
  });
  return output[0].code;
}

const mapLibrary = await buildMapLibrary();
const template = readFileSync('.svelte-kit/site/index.html', 'utf8');
for (const part of [MAP_LIBRARY_INTEGRITY, ROUTER_BASE])
  if (!template.includes(part)) throw new Error(`the built page has no ${part}`);
const page = template
  .replaceAll(MAP_LIBRARY_INTEGRITY, hashOf(mapLibrary))
  .replace(ROUTER_BASE, `base: location.pathname.split("/_/")[0] + "/_"`);

function hashes(pattern) {
  const found = [...page.matchAll(pattern)].map(([, text]) => hashOf(text));
  if (found.length === 0) throw new Error(`the built page has nothing that matches ${pattern}`);
  return found.map((hash) => `'${hash}'`).join(' ');
}

/** Skips unchanged files, because Cargo recompiles the gateway when a file's mtime changes. */
function writeIfChanged(name, bytes) {
  const path = `dist/site/${name}`;
  if (!existsSync(path) || !readFileSync(path).equals(bytes)) writeFileSync(path, bytes);
}

const policy = [
  "default-src 'none'",
  `script-src ${hashes(/<script[^>]*>(.*?)<\/script>/gs)} '${hashOf(mapLibrary)}'`,
  `style-src-elem ${hashes(/<style[^>]*>(.*?)<\/style>/gs)}`,
  `style-src-attr 'unsafe-hashes' ${hashes(/id="svelte-announcer"[^>]* style="([^"]*)"/g)}`,
  'img-src data:',
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  'trusted-types svelte-trusted-html default',
].join('; ');

const brotli = brotliCompressSync(page);
const kib = Math.ceil(brotli.length / 1024);
if (kib > BROTLI_KIB_MAX)
  throw new Error(`the UI is ${kib} KiB with brotli; the budget is ${BROTLI_KIB_MAX}`);

const packedMapLibrary = gzipSync(mapLibrary, { level: 9 });
const mapKib = Math.ceil(packedMapLibrary.length / 1024);
if (mapKib > MAP_LIBRARY_GZIP_KIB_MAX)
  throw new Error(`the map's library is ${mapKib} KiB with gzip; the budget is ${MAP_LIBRARY_GZIP_KIB_MAX}`);

mkdirSync('dist/site', { recursive: true });
writeIfChanged('index.html.br', brotli);
writeIfChanged('index.html.gz', gzipSync(page, { level: 9 }));
writeIfChanged('map.js.gz', packedMapLibrary);
writeIfChanged('policy', Buffer.from(policy));
console.log(`the UI is ${kib} KiB with brotli, and the map's library ${mapKib} KiB with gzip`);
