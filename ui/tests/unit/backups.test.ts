import { expect, test } from 'vitest';
import { backupProblems } from '../../src/lib/overview/backups';

const HOUR = 3_600_000;

function node(savedAt: number[] | null, problem: string | null = null) {
  const snapshots = savedAt?.map((saved_at) => ({ name: 's', index: 1, bytes: 1, saved_at }));
  const schedule = {
    directory: '/b',
    interval_ms: HOUR,
    keep: 1,
    saving: false,
    next_at: null,
    failure: null,
  };
  return { node_id: '1', name: 'a', problem, backups: snapshots ? { ...schedule, snapshots } : null };
}

test('missing and stale backups need attention', () => {
  const texts = (...nodes: ReturnType<typeof node>[]) =>
    backupProblems(nodes, 3 * HOUR).map(({ text }) => text);
  expect(texts(node(null))).toEqual(['No backups are scheduled']);
  expect(texts(node([]))).toEqual(['a has no backup']);
  expect(texts(node([0]))).toEqual(['The newest backup of a is stale']);
  expect(texts(node([HOUR, 0]), node(null))).toEqual([]);
  expect(texts(node(null), node(null, 'unreachable'))).toEqual([]);
});
