import { param } from '#lib/address.ts';
import { read } from '#lib/api/cache.ts';
import type { AnswerOf } from '#lib/api/routes.ts';
import { type Scope, session } from '#lib/api/session.svelte.ts';
import type { FieldSpec } from '#lib/forms/fields.ts';

/** Returns the organization to list access for: the filter's, or the user's own if they can't see all. */
export function accessScope(): { org_id?: string } {
  const own = session.current?.grants.find(({ permissions }) => permissions.includes('access:read'))?.org_id;
  return { org_id: param('org_id') || (session.may('access:read') ? undefined : (own ?? undefined)) };
}

export function scopeName({ org_id, app_id }: Scope): string {
  return [org_id, app_id].filter(Boolean).join('/') || 'everywhere';
}

export const SCOPE_FIELDS: FieldSpec[] = [
  { name: 'org_id', label: 'Organization', half: true },
  { name: 'app_id', label: 'Formation', placeholder: 'all', half: true },
];

/** Returns the providers with which people sign in to an organization. Without one, it is the only one, if there is. */
export function readSignInProviders(org_id?: string): AnswerOf<'/session/methods'>['providers'] | undefined {
  const organizations = org_id ? [] : read('/orgs', {}).data;
  if (!organizations) return undefined;
  const only = organizations.length === 1 ? organizations[0].org_id : undefined;
  return read('/session/methods', {}, { org_id: org_id || only }).data?.providers;
}

/** Returns a field for choosing a sign-in provider, from those of the platform and the organization. */
export function providerField(org_id?: string): FieldSpec {
  const providers = readSignInProviders(org_id) ?? read('/session/methods', {}).data?.providers;
  return {
    name: 'provider',
    label: 'Identity provider',
    required: true,
    half: true,
    choices: providers?.length
      ? providers.map(({ provider, display_name }) => [provider, display_name])
      : undefined,
  };
}

/** Returns the roles, sorted by number of permissions in ascending order. */
export function rolesByPower() {
  return (
    read('/access/roles', {}).data?.toSorted(
      (one, other) => one.permissions.length - other.permissions.length,
    ) ?? []
  );
}
