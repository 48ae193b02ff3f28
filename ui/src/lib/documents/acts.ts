import { send } from '#lib/api/client.ts';
import type { InFormation, Schemas } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { REASON, reasonOption } from '#lib/forms/fields.ts';
import { commandLine } from '#lib/text/shell.ts';

export type DocumentRef = InFormation & { document_id: string };

/** Explains a deletion, by the `reason` of the document's status. */
export const DELETION_REASONS: Partial<Record<string, string>> = {
  tombstone: 'A device deleted it.',
  expired: 'It expired without an update.',
  unheld: 'No device holds it any more.',
  soft_deleted: 'A device set _deleted: true.',
  ignored: 'Its collection is ignored.',
  erased: 'It was erased.',
};

export function eraseDocument(document: DocumentRef): Act {
  const { org_id, app_id, document_id } = document;
  return {
    label: 'Erase…',
    permission: 'organization:change-retention',
    scope: document,
    danger: true,
    dialog: {
      title: `Erase ${document_id}`,
      submit: 'Erase',
      text: 'Permanently removes the content and the history from every node, and sends a deletion to the sinks. This page then lists the sinks whose destinations keep a copy. The bytes leave the disks at a later compaction. Devices and earlier backups keep their copies.',
      fields: [REASON],
      command: (form) =>
        commandLine('document erase', [app_id, document_id], { org: org_id, ...reasonOption(form) }),
    },
    async run(form) {
      await send('post', '/orgs/{org_id}/formations/{app_id}/documents/{document_id}/erase', document, {
        reason: form.text('reason'),
      });
      return { message: 'Erasure started.' };
    },
  };
}

export function keepVersion(document: DocumentRef, { current, heads }: Schemas['DocumentVersion']): Act {
  const { org_id, app_id, document_id } = document;
  return {
    label: current ? 'Keep this version…' : 'Switch to this version…',
    permission: 'formation:update',
    scope: document,
    dialog: {
      title: `End the divergence of ${document_id}`,
      submit: 'Resolve',
      text: `Devices keep what they have, and their other versions are ignored from now on.${current ? '' : ' This takes effect when a device that holds the version is connected.'}`,
      command: () =>
        commandLine('document resolve', [app_id, document_id], { org: org_id, heads: heads.join(',') }),
    },
    async run() {
      await send('post', '/orgs/{org_id}/formations/{app_id}/documents/{document_id}/resolve', document, {
        body: { heads },
      });
      return { message: 'Resolution requested.' };
    },
  };
}
