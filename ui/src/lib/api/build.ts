// After an upgrade, an open page is older than the UI that the nodes serve.

/** This many answers in a row must carry another UI; behind a load balancer they come from different nodes. */
const SAMPLES = 5;

let own: Promise<string | undefined> | undefined;
let outdated = false;

async function servedTag(): Promise<string | undefined> {
  const response = await fetch('/_/', { method: 'HEAD', cache: 'no-store' }).catch(() => undefined);
  return response?.headers.get('etag') ?? undefined;
}

/** Notes the served UI on the first call, and compares with it on later ones. */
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
