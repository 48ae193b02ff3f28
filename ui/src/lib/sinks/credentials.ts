// Keeps a form that edits a destination from dropping the credentials that it leaves empty.

import type { Schemas } from '#lib/api/routes.ts';
import type { Entered, FieldSpec } from '#lib/forms/fields.ts';

export const REMOVE_CREDENTIALS_FIELD: FieldSpec = {
  name: 'remove_credentials',
  label: 'Remove the credentials that are left empty',
  hint: 'A signing secret and a hash key stay.',
  kind: 'check',
  advanced: true,
};

export const KEEPS_CREDENTIALS = 'Empty credentials are kept. For a new address, enter them again.';

/** Returns `keep_credentials` for an update. The gateway keeps a webhook's signing secret without being asked. */
export function keptCredentials(form: Entered, stored: Schemas['CredentialNames']): string[] {
  const removes = form.flag(REMOVE_CREDENTIALS_FIELD.name);
  return stored.fields.filter((name) => (removes ? name === 'hash_key' : name !== 'signing_secret'));
}
