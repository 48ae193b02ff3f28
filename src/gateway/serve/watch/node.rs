//! Publishes the problems of this node's backups, certificates and readiness. Only a rollback degrades `/health`.

use std::time::{Duration, UNIX_EPOCH};

use peat_gateway_api::ServerCertificate;
use peat_gateway_backup::{BackupFile, BackupStatus};
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind};

use super::expiry::{self, TlsCertificate};
use super::{Context, timestamp};

/// Interval between two checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// The time that a backup may take, besides two intervals, in ms. The alert `PeatGatewayBackupStale` allows the same.
const BACKUP_ALLOWANCE_MS: u64 = 600_000;

/// Keeps the problems up to date for as long as it is polled.
pub(super) async fn watch(context: Context) {
    let refresh = async move || {
        let context = context.clone();
        Ok(spawn_blocking(move || check(&context)).await?)
    };
    Periodic::new("check this node", INTERVAL).run(refresh).await;
}

fn check(Context { handle, problems, backups, api_certificate, peer_ca, .. }: &Context) {
    let report = |kind, found: Vec<Problem>| {
        problems.report_of_tenants(
            kind,
            found.into_iter().map(|one| one.of_tenant("", None)).collect(),
        );
    };
    let ca_expires = peer_ca.as_deref().and_then(expiry::first_expiration);
    let api = |one: &ServerCertificate| {
        (TlsCertificate::Api { valid_from: one.valid_from() }, one.expires())
    };
    let tls = [
        api_certificate.as_ref().map(api),
        handle.peer_certificate_expires().map(|expires| (TlsCertificate::Peer, expires)),
        ca_expires
            .map(|seconds| (TlsCertificate::PeerCa, UNIX_EPOCH + Duration::from_secs(seconds))),
    ];
    report(ProblemKind::TLS_EXPIRY, expiry::tls_problems(tls));

    // An alarm already says why the node isn't ready.
    let has_alarm = !problems.current(|kind| kind == ProblemKind::ALARM).is_empty();
    let unready = handle.check_readiness().err().filter(|_| !has_alarm);
    report(
        ProblemKind::NOT_READY,
        Vec::from_iter(unready.map(|why| Problem::new(ProblemKind::NOT_READY, why.to_string()))),
    );

    let unscheduled = Problem::new(ProblemKind::NO_BACKUPS, "no backups are scheduled".to_owned());
    report(ProblemKind::NO_BACKUPS, Vec::from_iter(backups.is_none().then_some(unscheduled)));
    let status = backups
        .as_ref()
        .zip(handle.cluster_id())
        .map(|(backups, id)| backups.status(id, handle.node_id()));
    // The next backup would fail too, but may be an hour away.
    let unmounted = backups.as_ref().and_then(|backups| backups.check_disk().err());
    let unmounted = unmounted.map(|error| BackupProblem {
        title: "The backups' disk isn't mounted",
        message: error.to_string(),
        since: None,
    });
    let backup = unmounted.or_else(|| backup(&status?, unix_ms()));
    let backup = backup.map(|BackupProblem { title, message, since }| {
        let mut problem = Problem::new(ProblemKind::BACKUPS, message);
        problem.details.title = Some(title.to_owned());
        problem.details.since = since;
        problem
    });
    report(ProblemKind::BACKUPS, Vec::from_iter(backup));

    if let Some(backups) = backups
        && let Some(cluster_id) = handle.cluster_id()
    {
        let ahead = backups.backups_ahead(cluster_id, handle.node_id());
        problems.diagnose(ProblemKind::BACKUPS_AHEAD, describe_ahead(&ahead));
    }
}

/// Describes the backups of a history that the cluster has lost, if there are any.
fn describe_ahead(ahead: &[BackupFile]) -> Option<Diagnosis> {
    let newest = ahead.iter().max_by_key(|file| file.index)?;
    let cause = format!(
        "this node's disk was rolled back, so the cluster may lack changes that are in {} of its backups, up to {}",
        ahead.len(),
        newest.name
    );
    let remedy = "restore that one with `peat-gateway snapshot restore`, or accept the loss: move or delete the backups \
                  that .ahead/ in PEAT_BACKUP_DIR names, and run `peat-gateway cluster backups --now`";
    Some(Diagnosis::new(cause, remedy))
}

/// A node's problem with its scheduled backups.
struct BackupProblem {
    title: &'static str,
    message: String,
    since: Option<u64>,
}

fn backup(status: &BackupStatus, now: u64) -> Option<BackupProblem> {
    if let Some(failure) = &status.failure {
        return Some(BackupProblem {
            title: "The last backup failed",
            message: format!("the last backup failed: {}", failure.reason),
            since: Some(failure.at),
        });
    }
    let saved_at = status.snapshots.first()?.saved_at.unsigned_abs();
    let due_at = saved_at + 2 * status.interval_ms + BACKUP_ALLOWANCE_MS;
    (due_at < now).then(|| BackupProblem {
        title: "The newest backup is stale",
        message: format!("the newest backup is from {}", timestamp(saved_at)),
        since: Some(due_at),
    })
}
