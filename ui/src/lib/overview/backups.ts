// Backups that are missing, stale or failing.

import type { RowOf } from '$lib/api/routes';

/** The time that a backup may take, besides two intervals. The alert `PeatGatewayBackupStale` allows the same. */
const ALLOWANCE_MS = 10 * 60_000;

interface BackupProblem {
  text: string;
  detail?: string;
  since?: number;
}

export function backupProblems(nodes: RowOf<'/cluster/backups'>[], now: number): BackupProblem[] {
  // A node that didn't respond may be the one that saves them.
  if (nodes.length && nodes.every(({ backups, problem }) => !backups && !problem))
    return [{ text: 'No backups are scheduled', detail: 'Set PEAT_BACKUP_DIR to a bucket or a directory.' }];
  return nodes.flatMap(({ name, backups }): BackupProblem[] => {
    if (!backups) return [];
    const { failure, saving, interval_ms } = backups;
    const last = backups.snapshots[0]?.saved_at;
    if (failure)
      return [{ text: `The last backup of ${name} failed`, detail: failure.reason, since: failure.at }];
    if (last === undefined) return saving ? [] : [{ text: `${name} has no backup` }];
    return now - last > 2 * interval_ms + ALLOWANCE_MS
      ? [{ text: `The newest backup of ${name} is stale`, since: last }]
      : [];
  });
}
