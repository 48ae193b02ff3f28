// The recent positions of every unit of a small fleet. Each is an audited read, so a large fleet has none.

import { SvelteMap } from 'svelte/reactivity';
import { readOnce } from '#lib/api/client.ts';
import type { InFormation } from '#lib/api/routes.ts';
import type { Clock } from '#lib/documents/clock.ts';
import { FEW_UNITS_MAX, LABEL_FIELDS, type Unit, unitsOf } from '#lib/map/units.ts';

const POSITIONS_MAX = 200;

/** Reads each unit's past once, and then extends it with the positions that the map polls. */
export class Tails {
  #tails = new SvelteMap<string, Unit[]>();
  #loading = Promise.resolve();
  #isClosed = false;

  constructor(
    readonly formation: InFormation,
    readonly clock: Clock,
  ) {}

  /** Returns each unit's positions up to its present one, oldest first. */
  of(units: Unit[]): Unit[][] {
    return (units.length > FEW_UNITS_MAX ? [] : units).map((unit) => [
      ...(this.#tails.get(unit.key) ?? []).filter(({ time }) => time < unit.time),
      unit,
    ]);
  }

  extend(units: Unit[]) {
    for (const unit of units.length > FEW_UNITS_MAX ? [] : units) {
      if (!this.#tails.has(unit.key)) this.#loading = this.#loading.then(() => this.#load(unit.key));
      this.#append(unit.key, this.#tails.get(unit.key) ?? [], [unit]);
    }
  }

  /** Cancels the reads that haven't begun. */
  close() {
    this.#isClosed = true;
  }

  #append(key: string, earlier: Unit[], later: Unit[]) {
    const last = earlier.at(-1)?.time ?? 0;
    const all = [...earlier, ...later.filter(({ time }) => time > last)];
    this.#tails.set(key, all.slice(-POSITIONS_MAX));
  }

  async #load(document_id: string) {
    if (this.#isClosed) return;
    // After a failure, the tail begins at the present position. Selecting the unit reports the error.
    const versions = await readOnce(
      '/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions',
      { ...this.formation, document_id },
      { fields: LABEL_FIELDS.join(), limit: POSITIONS_MAX, clock: this.clock },
    ).catch(() => []);
    this.#append(document_id, unitsOf(versions, this.clock).toReversed(), this.#tails.get(document_id) ?? []);
  }
}
