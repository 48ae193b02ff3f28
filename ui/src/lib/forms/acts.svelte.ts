// Every write to the gateway is described as an action (`Act`), from which the button, the palette entry,
// the dialog and the equivalent CLI command are generated.

import { SvelteSet } from 'svelte/reactivity';
import { goto } from '$app/navigation';
import { refreshShown } from '#lib/api/cache.ts';
import { connection } from '#lib/api/connection.svelte.ts';
import { Problem } from '#lib/api/problem.ts';
import { type Scope, session, whyDenied } from '#lib/api/session.svelte.ts';
import type { Effect } from '#lib/forms/effects.ts';
import { Entered, type FieldSpec, type Values } from '#lib/forms/fields.ts';
import { withApproval } from '#lib/organizations/approvals.ts';

export interface Act {
  /** The button's text. */
  label: string;
  permission?: string;
  scope?: Scope;
  danger?: boolean;
  /** Why the action is certain to fail now. */
  obstacle?: string;
  /** The action needs no quorum: it changes only the page, or is for a node that is not part of a cluster. */
  withoutMajority?: boolean;
  /** Without a dialog, the action runs immediately, which suits actions that can be undone. */
  dialog?: ActDialog;
  run(form: Entered, base: Entered): Promise<Outcome | void>;
}

export interface ActDialog {
  title: string;
  submit: string;
  text?: string;
  /** Queries the gateway for what the action would affect. */
  preview?: () => Promise<string | Effect[]>;
  fields?: FieldSpec[] | ((form: Entered) => FieldSpec[]);
  /** The stored values. If they change while the form is open, they are merged into it. */
  values?: Values;
  changedBy?: string | null;
  /** Text that the user must type to confirm a high-impact, irreversible action. */
  typed?: string;
  /** Returns the consequences of the entered values. If there are any, the user has to submit a second time. */
  warnings?: (form: Entered, base: Entered) => Promise<string[]>;
  /** Like `warnings`, from a dry run. */
  effects?: (form: Entered, base: Entered) => Promise<Effect[]>;
  command?: (form: Entered) => string;
  trial?: { label: string; run(form: Entered): Promise<Finding> };
}

export interface Finding {
  ok: boolean;
  text: string;
}

export interface ShownOnce {
  title: string;
  text: string;
  value: string;
  file: string;
  command?: string;
}

export interface Outcome {
  message?: string;
  undo?: Act;
  address?: string;
  secret?: ShownOnce;
  next?: Act;
  /** The action has to be repeated later, so its form keeps what was entered. */
  keepsDraft?: boolean;
}

/** Returns the action for use in a guided sequence: it doesn't leave the page or start another action. */
export function inPlace(act: Act): Act {
  return {
    ...act,
    run: async (form, base) => ({ ...(await act.run(form, base)), address: undefined, next: undefined }),
  };
}

class Acts {
  /** The current page's actions. They are functions, so that an open dialog sees the latest revision. */
  offered = new SvelteSet<() => Act>();
  open = $state.raw<() => Act>();
  secret = $state.raw<ShownOnce>();
  toast = $state.raw<{ message?: string; undo?: Act; problem?: Problem }>();
  /** Number of completed actions whose effect the page does not show yet. */
  settling = $state(0);

  /** Returns the reason why an action is currently unavailable, if any. */
  obstacle({ permission, scope, withoutMajority, obstacle }: Act): string | undefined {
    if (permission && !session.may(permission, scope)) return whyDenied(permission);
    return withoutMajority || !connection.outage
      ? obstacle
      : `Changes are disabled until ${connection.outage}.`;
  }

  async begin(act: () => Act) {
    const obstacle = this.obstacle(act());
    this.toast = obstacle ? { message: obstacle } : undefined;
    if (obstacle) return;
    if (act().dialog) {
      this.open = act;
      return;
    }
    try {
      await this.finish(await withApproval(() => act().run(new Entered({}), new Entered({}))));
    } catch (error) {
      this.toast = { problem: Problem.from(error) };
    }
  }

  async finish(outcome: Outcome | void) {
    this.settling++;
    await this.#show(outcome ?? {}).finally(() => this.settling--);
  }

  async #show({ message, undo, address, secret, next }: Outcome) {
    if (address) await goto(address, { reset: !address.startsWith('?') });
    if (secret) this.secret = secret;
    if (next && !this.obstacle(next)) this.open = () => next;
    if (message) this.toast = { message, undo };
    await refreshShown();
  }
}

export const acts = new Acts();
