import { flow } from '$lib/api/flow.svelte';
import type { InOrganization, Schemas } from '$lib/api/routes';
import type { Tone } from '$lib/components/tone';
import { inWords } from '$lib/text/names';

export type Sink = Schemas['SinkView'];

const STATES: Record<string, { tone: Tone; phrase: string } | undefined> = {
  running: { tone: 'well', phrase: 'is running' },
  refusing: { tone: 'warn', phrase: 'refuses events' },
  waiting: { tone: 'warn', phrase: 'waits for its destination' },
  paused: { tone: 'off', phrase: 'is paused' },
  suspended: { tone: 'bad', phrase: 'is suspended' },
  off: { tone: 'bad', phrase: 'is switched off' },
};

/** A state that only a newer gateway knows is shown by its name. */
export function sinkState(state: string): { tone: Tone; phrase: string } {
  return STATES[state] ?? { tone: 'warn', phrase: `is ${inWords(state)}` };
}

export function isTroubled({ state }: { state: string }): boolean {
  return ['warn', 'bad'].includes(sinkState(state).tone);
}

/** A sink without a name is called by its kind and the end of its id. */
export function sinkName(sink: {
  sink_id: string;
  name?: string | null;
  kind?: string;
  sink_type?: object;
}): string {
  const kind = sink.kind ?? Object.keys(sink.sink_type ?? {}).at(0) ?? 'Sink';
  return sink.name ?? `${kind} ${sink.sink_id.slice(-4)}`;
}

/** Returns the lag of an organisation's slowest sink that is meant to run. */
export function eventsBehind({ org_id }: InOrganization): number {
  return Math.max(
    0,
    ...Object.values(flow.latest[org_id]?.sinks ?? {})
      .filter(({ state }) => state !== 'paused')
      .map(({ behind }) => behind),
  );
}
