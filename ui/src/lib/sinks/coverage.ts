// Actions on what a sink's destination lacks.

import { send } from '#lib/api/client.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { type Sink, sinkName } from '#lib/sinks/states.ts';
import { asSentence } from '#lib/text/names.ts';
import { commandLine } from '#lib/text/shell.ts';

const BACKFILL = '/orgs/{org_id}/sinks/{sink_id}/backfill';
const STARTED = { message: 'The backfill has started.' };

/** `reason` says why the backfill is offered. */
export function backfillSink(sink: Sink, reason?: string): Act {
  return {
    label: 'Backfill…',
    permission: 'sink:update',
    scope: sink,
    dialog: {
      title: `Backfill ${sinkName(sink)}`,
      submit: 'Backfill',
      text: `${reason ? `${asSentence(reason)} ` : ''}A backfill sends the current content of each document that the sink lacks.`,
      fields: [
        { name: 'app_id', label: 'Formation', placeholder: 'all', half: true },
        { name: 'collection', label: 'Collection', placeholder: 'all', half: true },
        { name: 'all', label: 'Also send the documents that the sink already has', kind: 'check' },
      ],
      command: (form) =>
        commandLine('sink backfill', [sink.sink_id], {
          org: sink.org_id,
          formation: form.text('app_id'),
          collection: form.text('collection'),
          all: form.flag('all'),
        }),
    },
    async run(form) {
      const body = {
        app_id: form.optional('app_id'),
        collection: form.optional('collection'),
        all: form.flag('all'),
      };
      await send('post', BACKFILL, sink, { body });
      return STARTED;
    },
  };
}

export function backfillDocument(
  sink: Sink,
  { app_id, document_id }: { app_id: string; document_id: string },
): Act {
  return {
    label: 'Send now',
    permission: 'sink:update',
    scope: sink,
    run: () =>
      send('post', BACKFILL, sink, { body: { app_id, document_id, all: false } }).then(() => STARTED),
  };
}

export function dismissBackfill(sink: Sink): Act {
  return {
    label: 'Dismiss…',
    permission: 'sink:update',
    scope: sink,
    dialog: {
      title: `Leave ${sinkName(sink)} incomplete`,
      submit: 'Dismiss',
      text: 'Cancels unfinished backfills, and ends the warnings about missing, different and withheld documents. You can still backfill them later.',
      command: () => commandLine('sink backfill', [sink.sink_id], { org: sink.org_id, dismiss: true }),
    },
    run: () => send('delete', BACKFILL, sink).then(() => ({ message: 'Dismissed.' })),
  };
}

export function decideRepair(sink: Sink, decline: boolean): Act {
  const verb = decline ? 'Decline' : 'Repair';
  return {
    label: `${verb}…`,
    permission: 'sink:update',
    scope: sink,
    dialog: {
      title: `${decline ? 'Decline the repair of' : 'Repair'} ${sinkName(sink)}`,
      submit: verb,
      text: decline
        ? 'Delivery continues, and the destination stays without what it has lost.'
        : 'The gateway delivers again what the destination has lost, including anything that was removed on purpose.',
      command: () => commandLine('sink repair', [sink.sink_id], { org: sink.org_id, decline }),
    },
    run: () =>
      send('post', '/orgs/{org_id}/sinks/{sink_id}/repair', sink, { body: { decline } }).then(() => ({
        message: decline ? 'Delivery continues.' : 'The repair has started.',
      })),
  };
}
