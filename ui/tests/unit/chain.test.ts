import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { type AuditEntry, chainFault } from '#lib/audit/chain.ts';

/** The Rust tests check the same files. */
const load = (name: string): AuditEntry[] =>
  readFileSync(`../tests/fixtures/audit/${name}.jsonl`, 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
    .reverse();
const chain = load('chain');

test("the browser computes the gateway's hashes", async () => {
  expect(await chainFault(chain, false)).toBeUndefined();
});

test('altered, missing and replaced entries are detected', async () => {
  expect(await chainFault(chain.with(-2, { ...chain[chain.length - 2], target: 'other' }), true)).toBe(
    'Entry 2 does not match its hash.',
  );
  expect(await chainFault(chain.toSpliced(-2, 1), false)).toBe('Entry 2 is missing.');
  expect(await chainFault([...chain.slice(0, -4), ...load('rewritten').slice(-4)], false)).toBe(
    'Entry 5 does not link to the previous entry.',
  );
});
