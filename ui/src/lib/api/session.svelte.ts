// The credential is an HttpOnly cookie. This module only knows who is signed in and their permissions.

import { read } from '#lib/api/cache.ts';
import { getReply, send } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import type { AnswerOf } from '#lib/api/routes.ts';
import { ROOT } from '#lib/root.ts';

export type Scope = { org_id?: string | null; app_id?: string | null };

/** Minimum interval between reports of session activity (clicks and key presses) to the gateway. */
const USE_INTERVAL_MS = 60_000;

class Session {
  current = $state.raw<AnswerOf<'/session'>>();
  problem = $state.raw<Problem>();
  /** Whether the session ended while the page was open. Requests then wait for a new sign-in. */
  ended = $state(false);
  #waiting: (() => void)[] = [];
  #usedAt = 0;
  #tabs = new BroadcastChannel(`peat.session${ROOT}`);

  async start() {
    connection.signInAgain = () => {
      this.ended = true;
      return new Promise((resolve) => this.#waiting.push(resolve));
    };
    this.#tabs.onmessage = ({ data }) => (data === 'out' ? this.#forget() : this.load());
    await this.stay();
  }

  async load(background = true) {
    try {
      const { value } = await getReply<AnswerOf<'/session'>>('/session', background);
      // One user's input must not be submitted as another user.
      if (this.current && (this.current.name !== value.name || this.current.provider !== value.provider))
        return this.#forget();
      connection.skewMs = value.now - Date.now();
      this.current = value;
      this.problem = undefined;
      this.ended = false;
      this.#waiting.splice(0).forEach((resume) => resume());
    } catch (error) {
      this.problem = Problem.from(error);
    }
  }

  /** Resets the idle timeout and notifies the other tabs. */
  async stay() {
    this.#usedAt = Date.now();
    await this.load(false);
    if (!this.problem) this.#tabs.postMessage('in');
  }

  noteUse() {
    if (this.current?.session_id && Date.now() - this.#usedAt > USE_INTERVAL_MS) void this.stay();
  }

  async signIn(token: string, accept_notice?: string) {
    await send('post', '/session', {}, { bearer: token, query: { accept_notice } });
    await this.stay();
    if (this.problem) throw this.problem;
  }

  async signOut(everywhere: boolean) {
    const options = { body: { everywhere } };
    const result = await send('post', '/session/logout', {}, options).catch((problem: Problem) => {
      // A retry finds the session already gone, which is the intended result.
      if (problem.status !== 401) throw problem;
      return undefined;
    });
    this.#tabs.postMessage('out');
    if (result?.provider_logout_error)
      alert(`You are still signed in at the identity provider: ${result.provider_logout_error}`);
    this.#forget(result?.provider_logout_url);
  }

  /** Predicts the gateway's authorization decision, to disable actions that it would deny. */
  may(permission: string, { org_id, app_id }: Scope = {}): boolean {
    return this.#grants(permission).some(
      (grant) => (!grant.org_id || grant.org_id === org_id) && (!grant.app_id || grant.app_id === app_id),
    );
  }

  maySomewhere(permission: string): boolean {
    return this.#grants(permission).length > 0;
  }

  #grants(permission: string) {
    return this.current?.grants.filter(({ permissions }) => permissions.includes(permission)) ?? [];
  }

  #forget(next?: string | null) {
    sessionStorage.clear();
    if (next) location.assign(next);
    else location.reload();
  }
}

export const session = new Session();

/** Returns a message that names the missing permission and the roles that grant it. */
export function whyDenied(permission: string): string {
  const roles = read('/access/roles', {})
    .data?.filter(({ permissions }) => permissions.includes(permission))
    .map(({ role }) => role);
  return `Requires the ${permission} permission.${roles?.length ? ` Roles that grant it: ${roles.join(', ')}.` : ''}`;
}
