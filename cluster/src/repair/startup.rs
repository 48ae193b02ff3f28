//! Examines a directory that a node failed to open, without modifying it, to find the advice that applies.

use std::path::Path;

use super::{Copies, Recovery, advice};
use crate::backup::{open_survivor, survey_of};
use crate::error::{StartError, describe_lost_records};
use crate::store::restore::{Directory, Keep, Survivor};
use crate::store::{OpenError, remains};
use peat_gateway_host::causes::chain;

/// Adds advice to an error about corrupt data. Blocks, and reads all rows if the directory may be the only copy.
pub(crate) fn with_advice(error: OpenError, data_dir: &Path) -> StartError {
    let (reason, advice) = match error {
        OpenError::Corrupt(reason) => (reason, examine(data_dir)),
        OpenError::Unresponsive(reason) => {
            (reason, advice(data_dir, Copies::Unknown, Recovery::Untested))
        }
        OpenError::Other(error) => return error,
    };
    let path = data_dir.display().to_string();
    StartError::DataDirectory { path, reason: format!("{reason}. Check the disk; {advice}") }
}

impl StartError {
    /// Describes this error for an operator. Unlike `Display`, this has advice for [`StartError::LostSyncedRecords`], which
    /// has no field for it. Blocks.
    pub fn describe_with_advice(&self, data_dir: &Path) -> String {
        let StartError::LostSyncedRecords { found, synced } = self else { return chain(self) };
        format!("{}. Check the disk; {}", describe_lost_records(*found, *synced), examine(data_dir))
    }
}

fn examine(data_dir: &Path) -> String {
    let Ok((directory, survivor)) = open_survivor(data_dir) else {
        return advice(data_dir, copies_without_database(data_dir), Recovery::Impossible);
    };
    let copies = copies_of(data_dir, &survivor);
    let recovery = match copies {
        Copies::Quorum | Copies::NoQuorum => Recovery::Untested,
        Copies::OnlyThis | Copies::Unknown => try_recovery(&directory, &survivor),
    };
    advice(data_dir, copies, recovery)
}

fn copies_of(data_dir: &Path, survivor: &Survivor) -> Copies {
    let Ok(membership) = survivor.membership() else { return Copies::Unknown };
    let copies = Copies::of(&membership, Some(survivor.identity.node_id));
    let is_log_complete = survivor.acknowledged.is_some_and(|index| index <= survivor.last.index);
    if is_log_complete || !remains::knows_other_nodes(data_dir, &membership) {
        return copies;
    }
    outdated(copies)
}

fn copies_without_database(data_dir: &Path) -> Copies {
    let Some(membership) = remains::logged_membership(data_dir) else { return Copies::Unknown };
    let copies = Copies::of(&membership, None);
    if remains::knows_other_nodes(data_dir, &membership) { outdated(copies) } else { copies }
}

/// Corrects for members that may have joined in the lost part of the log.
fn outdated(copies: Copies) -> Copies {
    match copies {
        Copies::Quorum => Copies::Quorum,
        Copies::NoQuorum | Copies::OnlyThis | Copies::Unknown => Copies::Unknown,
    }
}

/// Runs the same checks as `cluster recover`, so that the advice names it only if it works.
fn try_recovery(directory: &Directory, survivor: &Survivor) -> Recovery {
    tracing::warn!("the data directory is corrupt; checking how much of it can be recovered");
    match survey_of(directory, survivor, Keep::All) {
        Ok(survey) if survivor.cluster_version(Keep::All).is_some() => {
            Recovery::Keeps { kept: survey.kept_index, lost: survey.lost_entries }
        }
        Ok(_) | Err(_) => Recovery::Impossible,
    }
}
