// A proxy may serve the gateway below a path of its own. Everywhere else, API paths are those that the gateway sees.

/** The proxy's path, such as `/peat`; usually empty. scripts/package.js gives the router the same. */
export const ROOT = globalThis.location?.pathname.split('/_/')[0].replace(/\/$/, '') ?? '';

/** The path of the UI, which every page's path begins with. */
export const PAGES = `${ROOT}/_`;

/** Matches a document's key with an encoded `/`, `\`, `%` or `;`, which a proxy may decode or normalize. */
const FRAGILE_KEY = /^([^?]*\/(?:documents|deliveries)\/)([^/?]*%(?:2F|5C|25|3B)[^/?]*)([^?]*)\??/;

/** Returns the URL at which the browser reaches an API path. */
export function requestUrl(path: string): string {
  return ROOT + path.replace(FRAGILE_KEY, '$1-$3?document_id=$2&').replace(/&$/, '');
}
