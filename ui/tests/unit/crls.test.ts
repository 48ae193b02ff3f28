import { expect, test } from 'vitest';
import { groupCrls } from '#lib/access/crls.ts';

test('a CRL is shown once per state, so that one node with a problem stands out', () => {
  const current = { source: 'import', issuer: 'CN=CA', detail: 'is up to date', ok: true };
  const missing = { ...current, detail: 'is missing', ok: false };
  const nodes = [
    { node: 'node-3', crls: [current] },
    { node: 'node-2', crls: [missing] },
    { node: 'node-1', crls: [current] },
  ];
  expect(groupCrls(nodes)).toEqual([
    { crl: missing, holders: ['node-2'] },
    { crl: current, holders: ['node-1', 'node-3'] },
  ]);
});
