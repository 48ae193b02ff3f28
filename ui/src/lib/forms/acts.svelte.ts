// Everything that changes the gateway is an act: a description from which the button, the palette's entry,
// the dialog and the equivalent command line are made.

import { SvelteSet } from 'svelte/reactivity';
import { goto } from '$app/navigation';
import { refreshShown } from '$lib/api/cache';
import { connection } from '$lib/api/connection.svelte';
import { Problem } from '$lib/api/problem';
import { type Scope, session, whyDenied } from '$lib/api/session.svelte';
import { Entered, type FieldSpec, type Values } from '$lib/forms/fields';

export interface Act {
  /** The button's text. */
  label: string;
  permission?: string;
  scope?: Scope;
  danger?: boolean;
  /** The act is for a node that belongs to no cluster, and so has no majority. */
  withoutMajority?: boolean;
  /** Without a dialog the act runs at once, which suits what can be undone. */
  dialog?: ActDialog;
  run(form: Entered, base: Entered): Promise<Outcome | void>;
}

export interface ActDialog {
  title: string;
  submit: string;
  text?: string;
  /** Asks the gateway what the act would affect. */
  preview?: () => Promise<string>;
  fields?: FieldSpec[] | ((form: Entered) => FieldSpec[]);
  /** The stored values. Where they change under an open form, they are merged into it. */
  values?: Values;
  changedBy?: string | null;
  /** What must be typed to confirm a large irreversible act. */
  typed?: string;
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
}

class Acts {
  /** The acts of the page on screen. They are functions, so that an open dialog sees the newest revision. */
  offered = new SvelteSet<() => Act>();
  open = $state.raw<() => Act>();
  secret = $state.raw<ShownOnce>();
  toast = $state.raw<{ message?: string; undo?: Act; problem?: Problem }>();
  /** How many acts are done whose effect the page does not show yet. */
  settling = $state(0);

  /** Says why an act is not possible now. */
  obstacle({ permission, scope, withoutMajority }: Act): string | undefined {
    if (!permission) return undefined;
    if (!session.may(permission, scope)) return whyDenied(permission);
    return !withoutMajority && connection.lasts(connection.staleSince)
      ? 'Nothing can be changed until the cluster has a majority again.'
      : undefined;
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
      await this.finish(await act().run(new Entered({}), new Entered({})));
    } catch (error) {
      this.toast = { problem: Problem.from(error) };
    }
  }

  async finish(outcome: Outcome | void) {
    this.settling++;
    await this.#show(outcome ?? {}).finally(() => this.settling--);
  }

  async #show({ message, undo, address, secret, next }: Outcome) {
    if (address)
      await goto(address, { keepFocus: address.startsWith('?'), noScroll: address.startsWith('?') });
    if (secret) this.secret = secret;
    if (next && !this.obstacle(next)) this.open = () => next;
    if (message) this.toast = { message, undo };
    await refreshShown();
  }
}

export const acts = new Acts();
