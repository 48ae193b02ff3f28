//! Creates a new cluster from one surviving node's data after a permanent loss of quorum.
//!
//! The membership in an existing log is never edited. Doing so would commit whatever the log happens to
//! contain, and the lost majority could come back with a conflicting history.

use std::path::{Path, PathBuf};

use peat_gateway_state::apply::restore::{Backup, Facts};
use peat_gateway_state::ids::NodeId;

use super::inspect::members;
use super::restore::{Operator, Source, build_directory, from_file, generate_cluster_id};
use super::{
    PendingEntry, Progress, RecoveryPreview, RestoreOutcome, SnapshotError, directory_error,
    inspect, unix_ms,
};
use crate::repair::Copies;
use crate::store::restore::{Directory, Keep, RestoreOperation, Survivor, complete_switch};

/// Minimum number of hexadecimal digits of the state hash that the operator must type.
const CONFIRMATION_DIGITS_MIN: usize = 8;
/// Number of rows between progress reports.
const REPORT_ROWS: u64 = 4_096;

/// The operator's choices for a recovery.
#[derive(Clone, Debug)]
pub struct RecoverOptions {
    /// Also keeps the entries that the node didn't know to be committed.
    pub keep_unconfirmed: bool,
    /// Takes the state from this snapshot instead of the directory.
    pub from_snapshot: Option<PathBuf>,
    /// A prefix of the hash of the state to keep, typed by the operator to accept the data loss.
    pub accepted: String,
}

/// Reports what a recovery of a stopped node's directory would keep and lose, without recovering.
///
/// # Errors
/// `Rejected` if the directory is in use, is not a data directory, is unreadable or is corrupt.
pub fn preview_recovery(
    data_dir: &Path,
    keep_unconfirmed: bool,
) -> Result<RecoveryPreview, SnapshotError> {
    let (directory, survivor) = open_survivor(data_dir)?;
    survey_of(&directory, &survivor, keep(keep_unconfirmed))
}

/// Turns a stopped node's directory into the first node of a new cluster, and moves its old data aside.
///
/// # Errors
/// `Rejected` if the typed digits don't match the state hash, or if [`preview_recovery`] would fail. In that case
/// nothing was changed. After `Failed`, run the recovery again.
pub fn recover(
    data_dir: &Path,
    options: &RecoverOptions,
    operator: &Operator,
    progress: &mut dyn FnMut(Progress),
) -> Result<RestoreOutcome, SnapshotError> {
    let directory_error = |error| directory_error(&error);
    let directory = existing(data_dir)?;
    let lock = directory.lock().map_err(directory_error)?;
    if complete_switch(&directory).map_err(directory_error)? {
        return Ok(RestoreOutcome::Completed);
    }
    if let Some(file) = &options.from_snapshot {
        let inspection = inspect(file, progress)?;
        check_confirmation(&options.accepted, &inspection.state_hash.to_string())?;
        // The old data is moved aside even if it can't be opened.
        let old = Some(Survivor::open(&directory, lock).map_or(0, |old| old.identity.node_id));
        let _lock = directory.lock().map_err(directory_error)?;
        let source = Source { file, inspection: &inspection, backup: Backup::default() };
        return from_file(&source, &directory, RestoreOperation::Recover, old, operator, progress)
            .map(RestoreOutcome::New);
    }
    directory.check_ours().map_err(directory_error)?;
    let survivor = Survivor::open(&directory, lock).map_err(directory_error)?;
    let keep = keep(options.keep_unconfirmed);
    let survey = survey_of(&directory, &survivor, keep)?;
    check_confirmation(&options.accepted, &survey.kept_hash.to_string())?;
    let terms = [
        survivor.applied.map_or(0, |id| id.leader_id.term),
        survivor.last.leader_id.term,
        survivor.vote.as_ref().map_or(0, |vote| vote.leader_id.term),
    ];
    let facts = Facts {
        cluster_id: generate_cluster_id()?,
        from_cluster: survey.cluster_id,
        from_index: survey.kept_index,
        from_state_hash: survey.kept_hash,
        source: match keep {
            Keep::Committed => format!("the disk of node {}", survey.node_id),
            Keep::All => {
                format!("the disk of node {}, unconfirmed entries included", survey.node_id)
            }
        },
        actor: operator.actor(),
        time_ms: unix_ms(),
        term: terms.into_iter().max().unwrap_or_default() + 1,
        backup: None,
    };
    let mut seen = Progress::default();
    // The survivor holds the directory lock until the switch is complete.
    let old = Some(survivor.identity.node_id);
    build_directory(&directory, RestoreOperation::Recover, facts, None, old, |add| {
        survivor.rows(keep, &mut |family, key, value| {
            seen.rows += 1;
            if seen.rows % REPORT_ROWS == 0 {
                progress(seen);
            }
            add(family, key, value)
        })
    })
    .map(RestoreOutcome::New)
}

fn keep(keep_unconfirmed: bool) -> Keep {
    if keep_unconfirmed { Keep::All } else { Keep::Committed }
}

/// Opens a directory that must exist, because a recovery never creates one.
fn existing(data_dir: &Path) -> Result<Directory, SnapshotError> {
    if !data_dir.is_dir() {
        return Err(SnapshotError::Rejected(format!(
            "data directory {} does not exist; specify the stopped node's data directory",
            data_dir.display()
        )));
    }
    let directory_error = |error| directory_error(&error);
    let directory = Directory::create(data_dir).map_err(directory_error)?;
    directory.check_not_retired().map_err(directory_error)?;
    Ok(directory)
}

/// Opens a stopped node's directory for reading.
pub(crate) fn open_survivor(data_dir: &Path) -> Result<(Directory, Survivor), SnapshotError> {
    let directory_error = |error| directory_error(&error);
    let directory = existing(data_dir)?;
    let lock = directory.lock().map_err(directory_error)?;
    directory.check_ours().map_err(directory_error)?;
    let survivor = Survivor::open(&directory, lock).map_err(directory_error)?;
    Ok((directory, survivor))
}

/// Verifies all rows and entries that a recovery would keep.
pub(crate) fn survey_of(
    directory: &Directory,
    survivor: &Survivor,
    keep: Keep,
) -> Result<RecoveryPreview, SnapshotError> {
    let corrupt = |error| {
        let reason = format!(
            "{}; recover from a snapshot instead: --from-snapshot FILE",
            peat_gateway_host::causes::chain(&error)
        );
        directory_error(&directory.error(reason))
    };
    let applied_hash = survivor.verify().map_err(corrupt)?;
    let membership = survivor.membership().map_err(corrupt)?;
    // A diverged state can be internally consistent, but must not become the state of a new cluster. The only
    // member has nobody to diverge from, so its checksums and its hash decide.
    let may_have_diverged =
        Copies::of(&membership, Some(survivor.identity.node_id)) != Copies::OnlyThis;
    if may_have_diverged && directory.check_in_service().is_err() {
        let reason = "its node took itself out of service (see the OUT-OF-SERVICE file); recover from another \
                      node's directory, or from a snapshot: --from-snapshot FILE";
        return Err(directory_error(&directory.error(reason.to_owned())));
    }
    let kept_index = survivor.kept(keep);
    let pending = survivor.pending().map_err(corrupt)?;
    let kept_hash = survivor.kept_hash(keep).map_err(corrupt)?;
    let pending = pending.into_iter().map(|entry| PendingEntry {
        index: entry.id.index,
        term: entry.id.leader_id.term,
        committed: entry.committed,
        kept: entry.id.index <= kept_index,
        what: entry.what,
    });
    Ok(RecoveryPreview {
        cluster_id: survivor.identity.cluster_id.unwrap_or_default(),
        node_id: NodeId(survivor.identity.node_id),
        members: members(&membership),
        applied_index: survivor.applied.map_or(0, |id| id.index),
        applied_hash,
        committed_index: survivor.committed.map_or(0, |id| id.index),
        last_log_index: survivor.last.index,
        lost_entries: survivor
            .acknowledged
            .map_or(0, |acknowledged| acknowledged.saturating_sub(survivor.last.index)),
        pending: pending.collect(),
        kept_index,
        kept_hash,
    })
}

fn check_confirmation(confirmation: &str, hash: &str) -> Result<(), SnapshotError> {
    let confirmation = confirmation.trim().to_ascii_lowercase();
    if confirmation.len() >= CONFIRMATION_DIGITS_MIN && hash.starts_with(&confirmation) {
        return Ok(());
    }
    Err(SnapshotError::Rejected(format!(
        "the confirmation does not match the state hash; type at least the first {CONFIRMATION_DIGITS_MIN} digits \
         of {hash}"
    )))
}
