//! The leader's task that deletes the versions that policies no longer keep.

use std::time::Duration;

use peat_gateway_host::periodic::{Activation, Periodic};
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{Command, TrimPastVersions};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::Formation;
use peat_gateway_state::{ReadError, Reader, Space, keys, query};

/// Minimum interval between two passes over all kept versions.
const INTERVAL: Duration = Duration::from_secs(5);
/// The pause is this multiple of the time that a pass takes, up to the maximum.
const IDLE_FACTOR: u32 = 50;
const INTERVAL_MAX: Duration = Duration::from_secs(600);
/// Versions may outlive their time by one part in this many, so that a command deletes many at once.
const SLACK_DIVISOR: u64 = 8;
/// Maximum number of documents per command.
const DOCUMENTS_PER_COMMAND_MAX: usize = 256;

/// Runs until the future is dropped.
pub async fn run(work: LeaderWork) {
    let schedule = Periodic::new("delete expired document versions", INTERVAL);
    schedule.throttled(IDLE_FACTOR, INTERVAL_MAX).run(async move || pass(&work).await).await;
}

async fn pass(work: &LeaderWork) -> Activation {
    for formation in work.read(with_versions).await? {
        let mut after = None;
        let mut previous = Vec::new();
        loop {
            let (org, app) = formation.clone();
            let start = after.clone();
            let now = work.handle.retention_time();
            let overdue = work.read(move |view| overdue(view, &org, &app, start, now)).await?;
            // Without progress, this node's clock is ahead of the cluster's.
            if overdue.is_empty() || overdue == previous {
                break;
            }
            let documents = overdue.iter().map(|one| one.document.clone()).collect();
            let command = TrimPastVersions::new(work.fence, formation.clone(), documents);
            work.propose(Command::TrimPastVersions(command)).await?;
            // A command deletes a bounded number of versions, so the same documents are examined again.
            after = overdue.first().and_then(|first| first.preceding.clone());
            previous = overdue;
        }
    }
    Ok(())
}

/// Returns the formations that have kept versions, including the suspended ones.
fn with_versions(view: &dyn Reader) -> Result<Vec<(OrgId, AppId)>, ReadError> {
    let mut all = Vec::new();
    let mut found = Vec::new();
    query::scan_records(
        view,
        Space::Formation,
        &keys::full_range(),
        false,
        &mut |_, formation: Formation| {
            all.push((formation.org_id, formation.app_id));
            true
        },
    )?;
    for (org, app) in all {
        if query::next_with_past_versions(view, (&org, &app), None)?.is_some() {
            found.push((org, app));
        }
    }
    Ok(found)
}

/// A document whose oldest version is overdue.
#[derive(PartialEq)]
struct Overdue {
    document: DocumentKey,
    /// When that version was superseded. A change shows that a trim has made progress.
    superseded_at: u64,
    /// The document that precedes it in the scan.
    preceding: Option<DocumentKey>,
}

/// Returns the next documents whose oldest version is overdue.
fn overdue(
    view: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    mut after: Option<DocumentKey>,
    now: u64,
) -> Result<Vec<Overdue>, ReadError> {
    let policies = query::collection_policies(view, org, app)?;
    let mut found = Vec::new();
    while found.len() < DOCUMENTS_PER_COMMAND_MAX
        && let Some((document, until)) =
            query::next_with_past_versions(view, (org, app), after.as_ref())?
    {
        let kept_ms = policies.of(&document).and_then(|policy| policy.keep_versions_ms);
        let preceding = after.replace(document.clone());
        if kept_ms
            .is_none_or(|ms| until.saturating_add(ms).saturating_add(ms / SLACK_DIVISOR) < now)
        {
            found.push(Overdue { document, superseded_at: until, preceding });
        }
    }
    Ok(found)
}
