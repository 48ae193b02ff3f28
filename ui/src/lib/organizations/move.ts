// The steps that move an organization to a new cluster.

import { to } from '#lib/address.ts';
import { send } from '#lib/api/client.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { commandLine } from '#lib/text/shell.ts';

/** On the whole platform. Every step also needs `cluster:release`, which more roles have. */
const permission = 'organization:delete';

/** Returns the steps that can follow a state. */
export function moveSteps(org_id: string, state: string): Act[] {
  const steps: Record<string, Act[] | undefined> = {
    running: [begin(org_id)],
    stopping: [cancel(org_id)],
    stopped: [cancel(org_id), handOver(org_id, false)],
    handed_over: [handOver(org_id, true)],
    arrived: [accept(org_id)],
  };
  return steps[state] ?? [];
}

function begin(org_id: string): Act {
  return {
    label: 'Move…',
    permission,
    danger: true,
    dialog: {
      title: `Move ${org_id} to a new cluster`,
      submit: 'Stop the organization',
      text: 'Until the move is finished or canceled, the organization accepts no changes and delivers nothing. Its devices keep working, and send their backlog afterward.',
      typed: org_id,
      command: () => commandLine('org move start', [org_id, `${org_id}.snapshot`]),
    },
    async run() {
      await send('post', '/orgs/{org_id}/move', { org_id });
      // The next steps are at the top of the page.
      return { message: `Stopping ${org_id}.`, address: to`/orgs/${org_id}` };
    },
  };
}

function cancel(org_id: string): Act {
  return {
    label: 'Cancel the move…',
    permission,
    dialog: {
      title: `Cancel the move of ${org_id}`,
      submit: 'Resume the organization',
      text: "The organization resumes in this cluster. The move's snapshot can no longer be used.",
      command: () => commandLine('org move cancel', [org_id]),
    },
    async run() {
      await send('delete', '/orgs/{org_id}/move', { org_id });
      return { message: `${org_id} runs in this cluster again.` };
    },
  };
}

function handOver(org_id: string, isRepeated: boolean): Act {
  const replace = {
    name: 'replace',
    label: 'Replace the earlier target',
    kind: 'check',
    hint: 'Only if that cluster is permanently gone, and never ran the organization.',
  } as const;
  return {
    label: isRepeated ? 'Hand over again…' : 'Hand over…',
    permission,
    danger: true,
    dialog: {
      title: `Hand ${org_id} over`,
      submit: 'Hand over',
      text: 'This cluster will never run the organization again.',
      typed: org_id,
      fields: [
        { name: 'receipt', label: 'Receipt', hint: 'The new cluster shows it.', required: true },
        ...(isRepeated ? [replace] : []),
      ],
      command: (form) =>
        commandLine('org move hand-over', [org_id], {
          receipt: form.text('receipt'),
          replace: form.flag('replace'),
        }),
    },
    async run(form) {
      const body = { receipt: form.text('receipt'), replace: form.flag('replace') };
      const { release_code } = await send('post', '/orgs/{org_id}/move/handover', { org_id }, { body });
      return {
        secret: {
          title: 'Release code',
          text: 'Enter this code on the new cluster. Handing over again with the same receipt shows it again.',
          value: release_code ?? '',
          file: `${org_id}.release-code`,
        },
      };
    },
  };
}

function accept(org_id: string): Act {
  return {
    label: 'Accept…',
    permission,
    dialog: {
      title: `Run ${org_id} in this cluster`,
      submit: 'Accept',
      fields: [
        {
          name: 'release_code',
          label: 'Release code',
          hint: 'The old cluster shows it after the handover.',
          required: true,
        },
      ],
      command: (form) =>
        commandLine('org move accept', [org_id], { 'release-code': form.text('release_code') }),
    },
    async run(form) {
      const body = { release_code: form.text('release_code') };
      await send('post', '/orgs/{org_id}/move/acceptance', { org_id }, { body });
      return { message: `${org_id} now runs in this cluster. Redirect its devices and clients.` };
    },
  };
}
