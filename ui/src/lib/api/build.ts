// After an upgrade, an open page is older than the UI that the nodes serve.

import { request } from '#lib/api/request.ts';

/** Number of responses that must all report a different UI, since a load balancer spreads them over nodes. */
const SAMPLES = 5;

let own: Promise<string | undefined> | undefined;
let outdated = false;

async function servedTag(): Promise<string | undefined> {
  const response = await request('/_/', { method: 'HEAD' }).catch(() => undefined);
  return response?.headers.get('etag') ?? undefined;
}

/** Records the served UI's ETag on the first call, and compares against it on later calls. */
export async function compareUi() {
  if (!own) {
    own = servedTag();
    return;
  }
  const [first, ...tags] = await Promise.all([own, ...Array.from({ length: SAMPLES }, servedTag)]);
  outdated = !!first && tags.every((tag) => tag && tag !== first);
}

export function uiIsOutdated(): boolean {
  return outdated;
}
