// A dangerous action is first sent as a dry run, with which the gateway says what it would do.

import { Problem } from '#lib/api/problem.ts';
import type { Schemas } from '#lib/api/routes.ts';
import { whoIsDisconnected } from '#lib/devices/disconnections.ts';

export type Effect = Schemas['Effect'];

/** The options that make a write a dry run. */
export const DRY_RUN = { query: { dry_run: true }, isRetried: false };

interface Preview {
  effects?: Effect[] | null;
  connected_devices?: Schemas['AffectedDevice'][];
}

/** Returns the effects of a dry run. Throws what the request itself would, but an outage doesn't prevent the request. */
export async function effectsOf(dryRun: Promise<Preview>): Promise<Effect[]> {
  const note = (code: string, description: string): Effect => ({ code, impact: 'changed', description });
  try {
    const { effects, connected_devices } = await dryRun;
    if (!effects) return [note('unknown', 'The effects are unknown until every node is upgraded.')];
    return connected_devices ? [...effects, note('devices', whoIsDisconnected(connected_devices))] : effects;
  } catch (error) {
    const problem = Problem.from(error);
    if (!problem.code || !(problem.transient || problem.needsUpgrade)) throw error;
    return [note('unknown', 'The effects are unknown, because the gateway could not preview them.')];
  }
}
