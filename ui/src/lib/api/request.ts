// The only place that sends requests. A request never keeps the session alive unless it says so, and waits while the
// session has ended.

import { connection } from '#lib/api/connection.svelte.ts';
import { requestUrl } from '#lib/root.ts';

/** The header that tells the gateway that a request doesn't reset the idle timeout. */
export const BACKGROUND = 'x-peat-background';
/** The paths that signing in again needs. */
const SIGN_IN = /^\/session(\/methods)?(\?|$)/;

export interface RequestOptions extends RequestInit {
  /** Doesn't include the wait for a sign-in. */
  timeoutMs?: number;
  /** The request reports a person's input, and so resets the idle timeout. */
  isActivity?: boolean;
}

/** Sends one request to a path of the gateway. */
export async function request(
  path: string,
  { timeoutMs, isActivity, ...init }: RequestOptions = {},
): Promise<Response> {
  if (!SIGN_IN.test(path)) await connection.signedIn();
  const headers = new Headers(init.headers);
  if (!isActivity) headers.set(BACKGROUND, '1');
  // eslint-disable-next-line no-restricted-globals -- This is the replacement.
  const response = await fetch(requestUrl(path), {
    // The browser's cache would keep the content of documents after their erasure.
    cache: 'no-store',
    signal: timeoutMs ? AbortSignal.timeout(timeoutMs) : undefined,
    ...init,
    headers,
  });
  if (endsSession(path, response.status)) connection.ended = true;
  return response;
}

/** Whether a response means that the session has ended. The session's own routes also reject wrong credentials. */
export function endsSession(path: string, status: number): boolean {
  return status === 401 && !path.startsWith('/session');
}
