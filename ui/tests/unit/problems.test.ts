import { expect, test } from 'vitest';
import type { ClusterStatus } from '#lib/cluster/members.ts';
import { needOf } from '#lib/overview/problems.ts';

const UPGRADE = {
  kind: 'upgrade',
  org_id: '',
  subject: '',
  critical: false,
  link: '/_/cluster',
  title: 'The upgrade to version 11 can be finished',
  message: 'every member supports version 11',
};
const UPGRADED = { nodes: [] } as unknown as ClusterStatus;
const PENDING = { ...UPGRADED, upgrade: { to: 11 } } as ClusterStatus;

test("the gateway's upgrade problem is shown with the action that finishes the upgrade", () => {
  const upgrade = needOf(UPGRADE, PENDING);
  expect(upgrade).toMatchObject({ tone: 'warn', text: UPGRADE.title, href: '/_/cluster' });
  expect(upgrade.act?.dialog?.title).toBe('Finish the upgrade to version 11');
  expect(needOf({ ...UPGRADE, kind: 'backups' }, PENDING).act).toBeUndefined();
});

test("the problem has no action if the cluster's status is unknown, or shows no pending upgrade", () => {
  expect(needOf(UPGRADE).act).toBeUndefined();
  expect(needOf(UPGRADE, UPGRADED).act).toBeUndefined();
});
