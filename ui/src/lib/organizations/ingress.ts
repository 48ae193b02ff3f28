// Actions on the dead letters of commands that arrived over NATS. Without an ID, they apply to all of them.

import { send } from '#lib/api/client.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { commandLine } from '#lib/text/shell.ts';

const CHANGE = 'ingress:change';

function selection(org_id: string, id?: number) {
  const all = id === undefined;
  return {
    body: { id, all },
    name: all ? 'all dead letters' : `dead letter ${id}`,
    suffix: all ? ' all…' : '…',
    command: (verb: string) => commandLine(`ingress ${verb}`, all ? [] : [`${id}`], { all, org: org_id }),
  };
}

export function replayCommands(org_id: string, id?: number): Act {
  const { body, name, suffix, command } = selection(org_id, id);
  return {
    label: `Replay${suffix}`,
    permission: CHANGE,
    scope: { org_id },
    dialog: {
      title: `Replay ${name}`,
      submit: 'Replay',
      text: 'Commands run again with the role of the ingress, even if later commands have already run.',
      command: () => command('replay'),
    },
    async run() {
      await send('post', '/orgs/{org_id}/ingress/dead-letters/replay', { org_id }, { body });
      return { message: `Queued ${name}.` };
    },
  };
}

export function discardCommands(org_id: string, id?: number): Act {
  const { body, name, suffix, command } = selection(org_id, id);
  return {
    label: `Discard${suffix}`,
    permission: CHANGE,
    scope: { org_id },
    danger: true,
    dialog: {
      title: `Discard ${name}`,
      submit: 'Discard',
      text: "Discarded commands never take effect, and can't be replayed.",
      command: () => command('discard'),
    },
    async run() {
      await send('post', '/orgs/{org_id}/ingress/dead-letters/discard', { org_id }, { body });
      return { message: `Discarded ${name}.` };
    },
  };
}
