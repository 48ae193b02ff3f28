import { send } from '#lib/api/client.ts';
import { type Schemas, urlOf } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { REASON } from '#lib/forms/fields.ts';
import { readableResponse } from '#lib/sinks/responses.ts';
import { type Sink, sinkName } from '#lib/sinks/states.ts';
import { commandLine, curlLine } from '#lib/text/shell.ts';
import { amount, counted } from '#lib/text/units.ts';

type Which = Schemas['Choice'];

const REDRIVE = '/orgs/{org_id}/sinks/{sink_id}/dead-letters/redrive';
const DISCARD = '/orgs/{org_id}/sinks/{sink_id}/dead-letters/discard';

function command(verb: 'redrive' | 'discard', sink: Sink, which: Which, reason?: string): string {
  // The CLI has no option for an absolute time.
  if (which.from)
    return curlLine('POST', urlOf(verb === 'redrive' ? REDRIVE : DISCARD, sink), { which, reason });
  return commandLine(`sink dead-letters ${verb}`, [sink.sink_id, ...(which.sequences ?? []).map(String)], {
    org: sink.org_id,
    all: which.all,
    answer: which.answer ?? '',
    document: which.document_id ?? '',
    reason,
  });
}

/** Describes a redrive. The gateway counts only rejected events, but it also delivers those that they block. */
function redriveSummary(rejected: number, selected: number): string {
  const blocked = Math.max(0, selected - rejected);
  const parts = blocked ? ` (${amount(rejected)} rejected, ${amount(blocked)} queued behind others)` : '';
  return counted(rejected + blocked, 'dead letter') + parts;
}

async function countLetters(sink: Sink, which: Which): Promise<number> {
  return (await send('post', DISCARD, sink, { body: { which, reason: 'dry run', dry_run: true } })).letters;
}

/** Returns a destination's error response with its headers. Nodes with an older build omit the headers. */
export function answerText(
  sink: Sink | undefined,
  { answer, answer_headers = [] }: Schemas['OpenedLetterView'],
): string {
  const headers = answer_headers.map(
    ({ name, value }) => `${name}: ${value ?? '(not stored: may contain a secret)'}`,
  );
  return [readableResponse(sink, answer), '', ...headers].join('\n').trim();
}

export function redriveLetters(sink: Sink, which: Which, label: string): Act {
  return {
    label,
    permission: 'sink:update',
    scope: sink,
    dialog: {
      title: 'Redrive dead letters',
      submit: 'Redrive',
      text: "Each document's events stay in order. Events that are rejected again are dead-lettered again.",
      command: () => command('redrive', sink, which),
      async preview() {
        const { letters } = await send('post', REDRIVE, sink, { body: { which, dry_run: true } });
        const summary = redriveSummary(letters, await countLetters(sink, which));
        return `${summary} will be redelivered, as will any that match by the time you confirm.`;
      },
    },
    async run() {
      const selected = await countLetters(sink, which);
      const { letters } = await send('post', REDRIVE, sink, { body: { which } });
      return { message: `Redriving ${redriveSummary(letters, selected)}.` };
    },
  };
}

export function discardLetters(sink: Sink, which: Which, label: string): Act {
  return {
    label,
    permission: 'sink:update',
    scope: sink,
    danger: true,
    dialog: {
      title: 'Discard dead letters',
      submit: 'Discard',
      typed: which.sequences ? undefined : sinkName(sink),
      fields: [{ ...REASON, required: true }],
      command: (form) => command('discard', sink, which, form.text('reason')),
      preview: async () =>
        `${counted(await countLetters(sink, which), 'event')} will never be delivered to this sink.`,
    },
    async run(form) {
      const body = { which, reason: form.text('reason') };
      const { letters } = await send('post', DISCARD, sink, { body });
      return { message: `Discarded ${counted(letters, 'dead letter')}.` };
    },
  };
}
