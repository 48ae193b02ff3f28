// Packages the built page for embedding in the gateway: two encodings and the Content-Security-Policy.

import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { brotliCompressSync, gzipSync } from 'node:zlib';

const BROTLI_KIB_MAX = 250;
const page = readFileSync('.svelte-kit/site/index.html', 'utf8');

function hashes(pattern) {
  const found = [...page.matchAll(pattern)].map(([, text]) =>
    createHash('sha256').update(text).digest('base64'),
  );
  if (found.length === 0) throw new Error(`the built page has nothing that matches ${pattern}`);
  return found.map((hash) => `'sha256-${hash}'`).join(' ');
}

/** Skips unchanged files, because Cargo recompiles the gateway when a file's mtime changes. */
function writeIfChanged(name, bytes) {
  const path = `dist/site/${name}`;
  if (!existsSync(path) || !readFileSync(path).equals(bytes)) writeFileSync(path, bytes);
}

const policy = [
  "default-src 'none'",
  `script-src ${hashes(/<script[^>]*>(.*?)<\/script>/gs)}`,
  `style-src-elem ${hashes(/<style[^>]*>(.*?)<\/style>/gs)}`,
  `style-src-attr 'unsafe-hashes' ${hashes(/id="svelte-announcer"[^>]* style="([^"]*)"/g)}`,
  'img-src data:',
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  'trusted-types svelte-trusted-html',
].join('; ');

const brotli = brotliCompressSync(page);
const kib = Math.ceil(brotli.length / 1024);
if (kib > BROTLI_KIB_MAX)
  throw new Error(`the UI is ${kib} KiB with brotli; the budget is ${BROTLI_KIB_MAX}`);

mkdirSync('dist/site', { recursive: true });
writeIfChanged('index.html.br', brotli);
writeIfChanged('index.html.gz', gzipSync(page, { level: 9 }));
writeIfChanged('policy', Buffer.from(policy));
console.log(`the UI is ${kib} KiB with brotli`);
