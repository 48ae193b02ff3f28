// The tabs of the main pages, which the palette also searches.

import { pickParams, to } from '#lib/address.ts';
import { type InFormation, urlOf } from '#lib/api/routes.ts';
import { formationPage } from '#lib/formations/acts.ts';

export type Tab = [text: string, href: string, permission?: string];

export function formationTabs(formation: InFormation): Tab[] {
  const base = formationPage(formation);
  return [
    ['Status', base],
    ['Devices', `${base}/devices`],
    ['Map', `${base}/map`, 'document:read'],
    ['Documents', `${base}/documents`, 'document:read'],
    ['Query', `${base}/query`, 'document:read'],
    ['Policies', `${base}/policies`],
    ['Connect a device', `${base}/connect`],
    ['Audit log', `${base}/history`, 'audit:read'],
  ];
}

export function deviceTabs(formation: InFormation): Tab[] {
  const base = formationPage(formation);
  return [
    ['Presence', `${base}/devices`],
    ['Certificates', `${base}/certificates`, 'certificate:read'],
    ['Revocations', `${base}/revocations`, 'certificate:read'],
    ['Tokens', `${base}/tokens`, 'token:read'],
    ['Rotation', `${base}/rotation`],
  ];
}

export function organizationTabs(org_id: string): Tab[] {
  const base = to`/orgs/${org_id}`;
  return [
    ['Formations', base],
    ['Sinks', `${base}/sinks`, 'sink:read'],
    ['Notifiers', `${base}/notifiers`],
    ['Journal', `${base}/journal`, 'journal:read'],
    ['Identity providers', `${base}/idps`, 'idp:read'],
    ['Admission rules', `${base}/policy-rules`, 'policy-rule:read'],
    ['Ingress', `${base}/ingress`, 'ingress:read'],
    ['Approvals', `${base}/approvals`],
    ['Audit log', `${base}/audit`, 'audit:read'],
  ];
}

export function clusterTabs(): Tab[] {
  return [
    ['Nodes', to`/cluster`, 'cluster:read'],
    ['Backups', to`/cluster/backups`, 'cluster:read'],
    ['Keys', to`/cluster/keys`, 'keys:read'],
    ['Notifiers', to`/cluster/notifiers`, 'settings:read'],
    ['Audit log', to`/cluster/audit`, 'cluster-audit:read'],
  ];
}

export function accessTabs(): Tab[] {
  const tab = (path: string) => urlOf(to`/access` + path, {}, pickParams('org_id'));
  return [
    ['People', tab('')],
    ['API tokens', tab('/tokens')],
    ['Sessions', tab('/sessions')],
    ['Roles', tab('/roles')],
    ['Identity providers', tab('/idps'), 'idp:read'],
    ['Check access', tab('/check')],
  ];
}
