// The current formation and organization: those of the page, or else the most recently visited ones.

import { page } from '$app/state';
import { to } from '#lib/address.ts';
import { read } from '#lib/api/cache.ts';
import type { InFormation } from '#lib/api/routes.ts';
import { session } from '#lib/api/session.svelte.ts';
import { formationPage } from '#lib/formations/acts.ts';
import { preferences } from '#lib/preferences.svelte.ts';

/** Maximum number of formations that the menu and the palette offer. A search by name finds the others. */
const FORMATIONS_MAX = 100;

export function readOrganizations() {
  return session.maySomewhere('organization:read') ? read('/orgs', {}) : undefined;
}

export function readFormations() {
  return session.maySomewhere('formation:read')
    ? read('/formations', {}, { limit: FORMATIONS_MAX })
    : undefined;
}

/** Returns a formation within a scope, preferably one that has documents. */
function formationIn(scope: Partial<InFormation>): InFormation | undefined {
  const all = readFormations();
  const listed = all?.data?.filter(
    ({ org_id, app_id }) => org_id === (scope.org_id ?? org_id) && app_id === (scope.app_id ?? app_id),
  );
  const found = !listed?.length && all?.hasMore ? read('/formations', {}, scope).data : listed;
  const one = found?.find(({ documents }) => documents) ?? found?.[0];
  return one && { org_id: one.org_id, app_id: one.app_id };
}

export function currentFormation(): InFormation | undefined {
  const { org_id = preferences.organization.value, app_id } = page.params;
  if (app_id) return { org_id, app_id };
  if (!org_id) return formationIn({});
  const [lastOrg, lastApp] = preferences.formation.value.split('/');
  const last = lastApp ? formationIn({ org_id: lastOrg, app_id: lastApp }) : undefined;
  return (last?.org_id === org_id ? last : formationIn({ org_id })) ?? last ?? formationIn({});
}

export function currentOrganization(): string | undefined {
  const ids = readOrganizations()?.data?.map(({ org_id }) => org_id);
  return (
    page.params.org_id ??
    ids?.find((id) => id === preferences.organization.value) ??
    currentFormation()?.org_id ??
    ids?.[0]
  );
}

export function remember({ org_id, app_id }: Partial<InFormation>) {
  if (org_id) preferences.organization.value = org_id;
  if (app_id) preferences.formation.value = `${org_id}/${app_id}`;
}

/** Returns the current organization's sinks or a page of the current formation, if there is one. */
export function sectionPage(section: string): string | undefined {
  if (section === 'sinks') {
    const org_id = currentOrganization();
    return org_id && to`/orgs/${org_id}/sinks`;
  }
  const formation = currentFormation();
  return formation && `${formationPage(formation)}/${section}`;
}
