// The palette's search for pages.

import { accessScope } from '#lib/access/scope.ts';
import { type Scope, session } from '#lib/api/session.svelte.ts';
import { formationName } from '#lib/formations/acts.ts';
import { currentFormation, currentOrganization, readFormations } from '#lib/shell/current.ts';
import { destinations } from '#lib/shell/destinations.ts';
import {
  type Tab,
  accessTabs,
  clusterTabs,
  deviceTabs,
  formationTabs,
  organizationTabs,
} from '#lib/shell/tabs.ts';

export interface Hit {
  name: string;
  note: string;
  href: string;
}

const PAGES_MAX = 12;

function hitsOf(tabs: Tab[], note: string, scope: Scope): Hit[] {
  return tabs.flatMap(([name, href, permission]) =>
    !permission || session.may(permission, scope) ? { name, note, href } : [],
  );
}

/** Returns the pages that match all words, such as `map coast`. Without text, returns those of the menu. */
export function findPages(text: string): Hit[] {
  const menu = destinations().map(({ name, href }) => ({ name, note: 'page', href }));
  if (!text) return menu;
  const org_id = currentOrganization();
  const pages = [
    ...[currentFormation() ?? [], readFormations()?.data ?? []]
      .flat()
      .flatMap((one) => hitsOf([...formationTabs(one), ...deviceTabs(one)], formationName(one), one)),
    ...(org_id && session.may('organization:read', { org_id })
      ? hitsOf(organizationTabs(org_id), org_id, { org_id })
      : []),
    ...hitsOf(clusterTabs(), 'cluster', {}),
    ...(session.may('access:read', accessScope()) ? hitsOf(accessTabs(), 'access', accessScope()) : []),
  ];
  const words = text.toLowerCase().split(/\s+/);
  const found = [...menu, ...pages].filter(
    ({ name, note }) =>
      words.some((word) => ` ${name}`.toLowerCase().includes(` ${word}`)) &&
      words.every((word) => `${name} ${note}`.toLowerCase().includes(word)),
  );
  return [...new Map(found.map((hit) => [hit.href, hit])).values()].slice(0, PAGES_MAX);
}
