// The revocation lists of a certificate provider.

import { read } from '#lib/api/cache.ts';
import { send, upload } from '#lib/api/client.ts';
import type { AnswerOf, RowOf } from '#lib/api/routes.ts';
import type { Act } from '#lib/forms/acts.svelte.ts';
import { compareNames } from '#lib/text/names.ts';
import { commandLine } from '#lib/text/shell.ts';

export type Provider = RowOf<'/access/idps'>;

const permission = 'idp:change';

export function readCrls({ org_id, idp_id }: Provider) {
  return org_id
    ? read('/orgs/{org_id}/idps/{idp_id}/crls', { org_id, idp_id })
    : read('/access/idps/{idp_id}/crls', { idp_id });
}

type NodeCrls = AnswerOf<'/access/idps/{idp_id}/crls'>['nodes'][number];

/** Returns each list once per state, with the nodes on which it has that state. Problems come first. */
export function groupCrls(nodes: NodeCrls[]) {
  const groups = new Map<string, { crl: NodeCrls['crls'][number]; holders: string[] }>();
  for (const { node, crls } of nodes.toSorted((one, other) => compareNames(one.node, other.node)))
    for (const crl of crls) {
      const key = JSON.stringify([crl.ok, crl.issuer, crl.source, crl.crl_id, crl.detail]);
      groups.set(key, { crl, holders: [...(groups.get(key)?.holders ?? []), node] });
    }
  return [...groups.values()].sort((one, other) => Number(one.crl.ok) - Number(other.crl.ok));
}

/** Opens the browser's file dialog. Returns undefined if it is canceled. */
function chooseFile(): Promise<File | undefined> {
  const input = Object.assign(document.createElement('input'), { type: 'file' });
  return new Promise((resolve) => {
    input.onchange = input.oncancel = () => resolve(input.files?.[0]);
    input.click();
  });
}

export function importCrl({ org_id, idp_id }: Provider): Act {
  return {
    label: 'Import CRL…',
    permission,
    scope: { org_id },
    async run() {
      const file = await chooseFile();
      if (!file) return;
      const { nodes } = await (org_id
        ? upload('/orgs/{org_id}/idps/{idp_id}/crls', { org_id, idp_id }, file)
        : upload('/access/idps/{idp_id}/crls', { idp_id }, file));
      const lacking = nodes
        .filter(({ problem, crls }) => problem || crls.some(({ entries }) => entries == null))
        .map(({ node }) => node);
      const pending = lacking.length ? ` These nodes don't have it yet: ${lacking.join(', ')}.` : '';
      return { message: `Imported ${file.name}.${pending}` };
    },
  };
}

export function deleteCrl({ org_id, idp_id }: Provider, crl_id: string): Act {
  return {
    label: 'Delete CRL…',
    permission,
    scope: { org_id },
    danger: true,
    dialog: {
      title: 'Delete the imported CRL',
      submit: 'Delete',
      text: "Every node deletes its copy. The CA's certificates then depend on the other revocation sources.",
      command: () => commandLine('idp crl delete', [idp_id, crl_id], { org: org_id }),
    },
    async run() {
      await (org_id
        ? send('delete', '/orgs/{org_id}/idps/{idp_id}/crls/{crl_id}', { org_id, idp_id, crl_id })
        : send('delete', '/access/idps/{idp_id}/crls/{crl_id}', { idp_id, crl_id }));
      return { message: 'Deleted the CRL.' };
    },
  };
}
