// Loads the map's libraries and outlines, which are several times the size of the page, when a map is first shown.

import { delay, retryDelayMs } from '#lib/api/client.ts';
import { PAGES } from '#lib/root.ts';

export type Library = typeof import('#lib/map/library.bundle.ts');

const ADDRESS = `${PAGES}/map.js`;
/** scripts/package.js replaces this with the script's hash, which the content security policy allows. */
const INTEGRITY = 'MAP_LIBRARY_INTEGRITY';
/** During a rolling upgrade, a request may reach a node with another build, whose script the browser rejects. */
const TRIES_MAX = 5;

interface Globals {
  peatMapLibrary: Library;
  trustedTypes?: {
    defaultPolicy: unknown;
    createPolicy(name: string, rules: Record<string, (input: string) => string | null>): void;
  };
}
const globals = globalThis as unknown as Globals;

let loading: Promise<Library> | undefined;

/** Leaflet doesn't support Trusted Types. It sets `innerHTML` only to detect SVG support and to label the scale. */
function trustLibrary() {
  if (globals.trustedTypes?.defaultPolicy) return;
  globals.trustedTypes?.createPolicy('default', {
    createHTML: (html) => (/^(<svg\/>|[\d.]+ k?m)$/.test(html) ? html : null),
    createScriptURL: (url) => (url === ADDRESS ? url : null),
  });
}

function runScript(): Promise<boolean> {
  const script = Object.assign(document.createElement('script'), { integrity: INTEGRITY, src: ADDRESS });
  return new Promise<boolean>((resolve) => {
    script.onload = () => resolve(true);
    script.onerror = () => resolve(false);
    document.head.append(script);
  }).finally(() => script.remove());
}

async function fetchLibrary(): Promise<Library> {
  trustLibrary();
  for (let tries = 1; !(await runScript()); tries++) {
    if (tries === TRIES_MAX) throw new Error(`failed to load ${ADDRESS}`);
    await delay(retryDelayMs(tries));
  }
  return globals.peatMapLibrary;
}

async function load(): Promise<Library> {
  const library = await (import.meta.env.DEV ? import('#lib/map/library.bundle.ts') : fetchLibrary());
  const sheet = new CSSStyleSheet();
  // The layer gives the page's own styles precedence.
  sheet.replaceSync(`@layer leaflet { ${library.styles} }`);
  document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
  return library;
}

/** After a failure, the next call tries again. */
export function loadLibrary(): Promise<Library> {
  return (loading ??= load().catch((error) => {
    loading = undefined;
    throw error;
  }));
}
