// The credential is an HttpOnly cookie. This module only knows who is signed in and their permissions.

import { read } from '#lib/api/cache.ts';
import { getReply, send } from '#lib/api/client.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import type { AnswerOf } from '#lib/api/routes.ts';
import { preferences } from '#lib/preferences.svelte.ts';
import { ROOT } from '#lib/root.ts';

export type Scope = { org_id?: string | null; app_id?: string | null };

/** Minimum interval between reports of a person's activity to the gateway. */
const USE_INTERVAL_MS = 30_000;
/** Assistive technology may cause only `click` and `input`. A page can cause `scroll` and `focus` by itself. */
const INPUT_EVENTS = ['keydown', 'pointerdown', 'pointermove', 'wheel', 'click', 'input'];

class Session {
  /** Who is signed in. It excludes what changes with every response, because every page depends on it. */
  current = $state.raw<Omit<AnswerOf<'/session'>, 'now' | 'idle_until'>>();
  idleUntil = $state<number | null>();
  problem = $state.raw<Problem>();
  #usedAt = 0;
  #tabs = new BroadcastChannel(`peat.session${ROOT}`);

  async start() {
    this.#tabs.onmessage = ({ data }) => (data === 'out' ? this.#forget() : this.load());
    // In the capture phase, a component can't hide an event, as the map does.
    for (const type of INPUT_EVENTS)
      addEventListener(type, (event) => this.#noteInput(event), { capture: true, passive: true });
    await this.stay();
  }

  async load({ isActivity = false } = {}) {
    try {
      const reply = await getReply<AnswerOf<'/session'>>('/session', { isActivity });
      const { now, idle_until, ...current } = reply.value;
      // One user's input must not be submitted as another user.
      if (this.current && (this.current.name !== current.name || this.current.provider !== current.provider))
        return this.#forget();
      if (JSON.stringify(current) !== JSON.stringify(this.current)) this.current = current;
      if (current.provider?.includes(':'))
        preferences.signInOrganization.value = current.provider.split(':')[0];
      connection.skewMs = now - Date.now();
      this.idleUntil = idle_until;
      this.problem = undefined;
      connection.resume();
    } catch (error) {
      this.problem = Problem.from(error);
      if (this.current && this.problem.status === 401) connection.ended = true;
    }
  }

  /** Resets the idle timeout and notifies the other tabs. */
  async stay() {
    this.#usedAt = Date.now();
    await this.load({ isActivity: true });
    if (!this.problem) this.#tabs.postMessage('in');
  }

  #noteInput(event: Event): void {
    // Browsers also report a resting pointer when the page changes below it.
    const isResting =
      event instanceof PointerEvent && event.type === 'pointermove' && !event.movementX && !event.movementY;
    if (!event.isTrusted || isResting || !this.current?.session_id || connection.ended) return;
    if (Date.now() - this.#usedAt > USE_INTERVAL_MS) void this.stay();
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
