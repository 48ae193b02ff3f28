// Organization and cluster audit logs have the same routes. Omitting the organization selects the cluster's.

import { read } from '#lib/api/cache.ts';
import { readOnce } from '#lib/api/client.ts';
import { type QueryOf, urlOf } from '#lib/api/routes.ts';
import { inWords } from '#lib/text/names.ts';

export type AuditQuery = NonNullable<QueryOf<'/orgs/{org_id}/audit'>>;

const IRREGULAR: Record<string, string> = {
  begin: 'began',
  deny: 'denied',
  seek: 'moved',
  read: 'read',
  redrive: 'redrove',
  transfer: 'transferred',
  put: 'set',
  send: 'sent',
  set: 'set',
  stop: 'stopped',
  withdraw: 'withdrew',
};
const PHRASES: Record<string, string> = {
  refused: 'was denied',
  approve: 'approved a request',
  checkpoint: 'signed a checkpoint',
  sign_in: 'signed in',
  sign_out: 'signed out',
  change_scim: 'changed the SCIM token',
  imported_enrollment: 'imported an enrollment',
  force_release: 'forced the release',
  provision: 'provisioned',
  deprovision: 'deprovisioned',
  replay_commands: 'replayed commands',
  discard_commands: 'discarded commands',
  refresh_providers: 'refreshed identity providers',
  export_audit: 'exported the log',
  hand_over_organization: 'handed the organization over',
  issue_scim_token: 'issued a SCIM token',
  disable_scim: 'disabled SCIM',
  set_scim_trust: 'changed the trust in a SCIM directory',
};

function articleOf(thing: string): string {
  if (/(s|ship|ing)$/.test(thing)) return '';
  if (/^(cluster|journal|version)$/.test(thing)) return 'the';
  return /^[aeiou]/i.test(thing) ? 'an' : 'a';
}

/** Turns an action such as `revoke_certificate` into "revoked a certificate". A `determiner` replaces the article. */
export function actionPhrase(action: string, determiner?: string): string {
  const [verb, ...rest] = inWords(action).replace('api', 'API').split(' ');
  const thing = rest.join(' ');
  if (action in PHRASES || !thing) return PHRASES[action] ?? action;
  const pastTense = IRREGULAR[verb] ?? verb.replace(/e?$/, 'ed');
  return [pastTense, determiner ?? articleOf(thing), thing].filter(Boolean).join(' ');
}

export function readAudit(org_id: string | undefined, query: AuditQuery) {
  return org_id ? read('/orgs/{org_id}/audit', { org_id }, query) : read('/cluster/audit', {}, query);
}

export function readMatches(org_id: string | undefined, query: AuditQuery) {
  return org_id
    ? read('/orgs/{org_id}/audit/count', { org_id }, query)
    : read('/cluster/audit/count', {}, query);
}

export function readChain(org_id?: string) {
  return org_id ? read('/orgs/{org_id}/audit/status', { org_id }) : read('/cluster/audit/status', {});
}

export function readForwarding(org_id?: string) {
  return org_id ? read('/orgs/{org_id}/audit/forwarding', { org_id }) : read('/cluster/audit/forwarding', {});
}

export function fetchEntry(org_id: string | undefined, number: number) {
  return org_id
    ? readOnce('/orgs/{org_id}/audit/entries/{number}', { org_id, number })
    : readOnce('/cluster/audit/entries/{number}', { number });
}

export function exportPath(org_id: string | undefined, query: AuditQuery, format: string): string {
  const route = org_id ? '/orgs/{org_id}/audit/export' : '/cluster/audit/export';
  return urlOf(route, { org_id }, { ...query, format });
}
