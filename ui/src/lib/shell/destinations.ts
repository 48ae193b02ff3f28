import { page } from '$app/state';
import { accessScope } from '#lib/access/scope.ts';
import { to } from '#lib/address.ts';
import { read } from '#lib/api/cache.ts';
import { flow } from '#lib/api/flow.svelte.ts';
import { type Scope, session } from '#lib/api/session.svelte.ts';
import { deviceName } from '#lib/devices/presence.ts';
import { ROOT } from '#lib/root.ts';
import { currentFormation, currentOrganization, readOrganizations, sectionPage } from '#lib/shell/current.ts';
import { sinkName } from '#lib/sinks/states.ts';
import { shortId } from '#lib/text/names.ts';

/** Returns the menu entries that the user can read. `key` is the shortcut key to press after `g`. */
export function destinations() {
  const [org_id, formation] = [currentOrganization(), currentFormation()];
  const ownAudit = org_id && session.may('audit:read', { org_id }) && to`/orgs/${org_id}/audit`;
  const alone = org_id && readOrganizations()?.data?.length === 1;
  const section = (name: 'devices' | 'map' | 'documents' | 'sinks', permission: string, scope?: Scope) => ({
    icon: name,
    href: sectionPage(name) ?? to`/${name}`,
    shown: scope ? session.may(permission, scope) : session.maySomewhere(permission),
    everyday: true,
  });
  return (
    [
      { name: 'Overview', icon: 'overview', key: 'h', href: to`/`, shown: true, everyday: true },
      { name: 'Devices', key: 'd', ...section('devices', 'formation:read', formation) },
      { name: 'Map', key: 'm', ...section('map', 'document:read', formation) },
      { name: 'Documents', key: 'f', ...section('documents', 'document:read', formation) },
      { name: 'Sinks', key: 's', ...section('sinks', 'sink:read', org_id ? { org_id } : undefined) },
      {
        name: 'Inbox',
        icon: 'inbox',
        key: 'i',
        href: to`/inbox`,
        shown: session.maySomewhere('enrollment:read'),
      },
      {
        name: 'Organizations',
        icon: 'organizations',
        key: 'o',
        href: alone ? to`/orgs/${org_id}` : to`/orgs`,
        shown: session.maySomewhere('organization:read'),
      },
      { name: 'Cluster', icon: 'cluster', key: 'c', href: to`/cluster`, shown: session.may('cluster:read') },
      {
        name: 'Access',
        icon: 'access',
        key: 'p',
        href: to`/access`,
        shown: session.may('access:read', accessScope()),
      },
      {
        name: 'Audit',
        icon: 'audit',
        key: 'a',
        href: ownAudit || to`/cluster/audit`,
        shown: ownAudit || session.may('cluster-audit:read'),
      },
      { name: 'Help', icon: 'help', key: '?', href: to`/help`, shown: true },
    ] as const
  ).filter(({ shown }) => shown);
}

const TITLES: Record<string, string> = {
  orgs: 'Organizations',
  connect: 'Connect a device',
  idps: 'Identity providers',
  'policy-rules': 'Admission rules',
  check: 'Check access',
  api: 'API reference',
  'refused-devices': 'Rejected devices',
  'dead-letters': 'Dead letters',
};

function titleOf(segment: string): string {
  if (segment === '[section=section]') return titleOf(page.params.section ?? '');
  const parameter = segment.match(/^\[(\w+)\]$/)?.[1];
  if (!parameter) return TITLES[segment] ?? segment[0].toUpperCase() + segment.slice(1);
  const value: string = Reflect.get(page.params, parameter);
  if (parameter === 'device') {
    const { org_id = '', app_id = '' } = page.params;
    const device = read('/orgs/{org_id}/formations/{app_id}/devices/{device}', {
      org_id,
      app_id,
      device: value,
    }).data;
    return device ? deviceName(device) : shortId(value);
  }
  if (parameter === 'sink_id')
    return sinkName(flow.sinks.find(({ sink_id }) => sink_id === value) ?? { sink_id: value });
  const members = page.route.id?.startsWith('/cluster') ? read('/cluster', {}).data?.nodes : [];
  return members?.find(({ node_id }) => node_id === value)?.name ?? value;
}

/** Returns the breadcrumb trail of the current page. */
export function breadcrumbs() {
  const path = page.url.pathname.slice(ROOT.length).split('/');
  const crumbs = (page.route.id ?? '')
    .split('/')
    .flatMap((segment, index) =>
      ['', 'formations', 'members'].includes(segment)
        ? []
        : { title: titleOf(segment), href: ROOT + path.slice(0, index + 2).join('/') },
    );
  return crumbs.length ? crumbs : [{ title: 'Overview', href: to`/` }];
}
