import { to } from '#lib/address.ts';
import { send } from '#lib/api/client.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { type Sink, sinkName } from '#lib/sinks/states.ts';
import { commandLine } from '#lib/text/shell.ts';

/** Returns whether the gateway can read back what it has delivered to a sink. */
export function isReadable({ sink_type }: Sink): boolean {
  return !('Webhook' in sink_type || 'File' in sink_type || 'Mqtt' in sink_type);
}

export function verifySink(sink: Sink, repairs = false): Act {
  return {
    label: repairs ? 'Verify and repair…' : 'Verify…',
    permission: 'sink:update',
    scope: sink,
    dialog: {
      title: `Verify ${sinkName(sink)}`,
      submit: 'Verify',
      text: 'Reads the whole destination and compares it with the gateway, document by document.',
      values: { repair: repairs ? 'true' : '' },
      fields: [
        {
          name: 'repair',
          label: 'Repair differences',
          kind: 'check',
          hint: "Delivers the documents that differ again, and deletes those that the gateway doesn't have, or that only a former filter included.",
        },
      ],
      command: (form) =>
        commandLine('sink verify', [sink.sink_id], { org: sink.org_id, repair: form.flag('repair') }),
    },
    async run(form) {
      await send('post', '/orgs/{org_id}/sinks/{sink_id}/verify', sink, {
        body: { repair: form.flag('repair') },
      });
      return { address: to`/orgs/${sink.org_id}/sinks/${sink.sink_id}/verify` };
    },
  };
}
