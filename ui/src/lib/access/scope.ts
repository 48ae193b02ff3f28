import { param } from '$lib/address';
import { read } from '$lib/api/cache';
import { type Scope, session } from '$lib/api/session.svelte';
import type { FieldSpec } from '$lib/forms/fields';

/** Returns the organisation whose access is listed: the filtered one, or the person's own if they may not see all. */
export function accessScope(): { org_id?: string } {
  const own = session.current?.grants.find(({ permissions }) => permissions.includes('access:read'))?.org_id;
  return { org_id: param('org_id') || (session.may('access:read') ? undefined : (own ?? undefined)) };
}

export function scopeName({ org_id, app_id }: Scope): string {
  return [org_id, app_id].filter(Boolean).join('/') || 'everywhere';
}

export const SCOPE_FIELDS: FieldSpec[] = [
  { name: 'org_id', label: 'Organisation', half: true },
  { name: 'app_id', label: 'Formation', placeholder: 'all', half: true },
];

/** Returns a field for the providers by which people sign in, the platform's and the organisation's. */
export function providerField(org_id?: string): FieldSpec {
  const providers =
    read('/session/methods', {}, { org_id }).data?.providers ?? read('/session/methods', {}).data?.providers;
  return {
    name: 'provider',
    label: 'Signs in with',
    required: true,
    half: true,
    choices: providers?.length
      ? providers.map(({ provider, display_name }) => [provider, display_name])
      : undefined,
  };
}

/** Returns the roles, the one with the fewest permissions first. */
export function rolesByPower() {
  return (
    read('/access/roles', {}).data?.toSorted(
      (one, other) => one.permissions.length - other.permissions.length,
    ) ?? []
  );
}
