import { connection } from '#lib/api/connection.svelte.ts';
import { flow } from '#lib/api/flow.svelte.ts';
import type { InOrganization, Schemas } from '#lib/api/routes.ts';
import type { Tone } from '#lib/components/tone.ts';
import { derivedName, inWords } from '#lib/text/names.ts';

export type Sink = Schemas['SinkView'];

const STATES: Record<string, { tone: Tone; label: string; phrase: string } | undefined> = {
  running: { tone: 'well', label: 'running', phrase: 'is running' },
  refusing: { tone: 'warn', label: 'failing', phrase: 'is failing' },
  waiting: { tone: 'warn', label: 'retrying', phrase: 'is retrying' },
  paused: { tone: 'off', label: 'paused', phrase: 'is paused' },
  suspended: { tone: 'bad', label: 'suspended', phrase: 'is suspended' },
  off: { tone: 'bad', label: 'off', phrase: 'is turned off' },
};

/** Returns how to display a state. An unknown state from a newer gateway is shown by its API name. */
export function sinkState(state: string, warnings = 0): { tone: Tone; label: string; phrase: string } {
  if (state === 'running' && warnings > 0) return { tone: 'warn', label: 'at risk', phrase: 'has a warning' };
  if (state === 'running' && connection.uncertain)
    return { tone: 'off', label: 'unknown', phrase: 'is in an unknown state' };
  return STATES[state] ?? { tone: 'warn', label: state, phrase: `is ${inWords(state)}` };
}

export function isTroubled({ state, warnings }: { state: string; warnings?: number }): boolean {
  return ['warn', 'bad'].includes(sinkState(state, warnings).tone);
}

/** Returns a sink's name, or for an unnamed sink, the one that the CLI and exports use. */
export function sinkName(sink: { sink_id: string; name?: string | null }): string {
  return sink.name ?? derivedName('sink', sink.sink_id);
}

/** Returns the lag of an organization's slowest sink, ignoring paused sinks. */
export function eventsBehind({ org_id }: InOrganization): number {
  return Math.max(
    0,
    ...Object.values(flow.latest[org_id]?.sinks ?? {})
      .filter(({ state }) => state !== 'paused')
      .map(({ behind }) => behind),
  );
}
