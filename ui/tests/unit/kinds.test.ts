import { expect, test } from 'vitest';

import { type Entered, withoutKind } from '#lib/forms/fields.ts';

test("changing a form's kind keeps only what every kind has", () => {
  const fieldsOf = (form: Entered) =>
    ['kind', 'name', ...(form.text('kind') ? ['user', 'password'] : [])].map((name) => ({
      name,
      label: name,
    }));
  const typed = { kind: 'Webhook', name: 'out', user: 'peat', password: 'for Postgres' };
  expect(withoutKind('Postgres', fieldsOf, typed, {})).toEqual({ ...typed, user: '', password: '' });
});
