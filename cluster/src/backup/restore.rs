//! Restores a snapshot as the initial state of a new cluster.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use peat_gateway_crypto::random;
use peat_gateway_state::apply::restore::{Backup, Facts};
use peat_gateway_state::command::Actor;
use peat_gateway_state::ids::NodeId;

use super::{
    Inspection, NewCluster, Progress, RestoreOutcome, SnapshotError, build_error, directory_error,
    inspect, unix_ms,
};
use crate::store::StoreError;
use crate::store::restore::{
    AddRow, Built, Directory, Plan, RestoreOperation, Retire, SnapshotReader, StagingDirectory,
    build, check_empty, complete_switch, new_node_id, unwrapped,
};

/// The person running a restore or recovery, as recorded in the audit log.
#[derive(Clone, Debug)]
pub struct Operator {
    /// Name of the user on this machine.
    pub user: String,
    /// Name of this machine.
    pub host: String,
}

impl Operator {
    pub(super) fn actor(&self) -> Actor {
        Actor {
            principal: format!("operator:{}", self.user),
            source: self.host.clone(),
            request_id: String::new(),
            method: None,
        }
    }
}

/// Restores a snapshot into an empty data directory, which becomes the only node of a new cluster.
///
/// The file is read twice: first to verify every byte before anything is written, then to load it.
///
/// # Errors
/// `Rejected` if the file is corrupt, truncated, not a peat-gateway snapshot or from a newer version, or if
/// the directory contains data or is in use. In that case nothing was changed. After `Failed`, the directory
/// can only be used to run the same command again.
pub fn restore(
    file: &Path,
    data_dir: &Path,
    backup: Backup,
    operator: &Operator,
    progress: &mut dyn FnMut(Progress),
) -> Result<RestoreOutcome, SnapshotError> {
    let directory_error = |error| directory_error(&error);
    let inspection = inspect(file, progress)?;
    let directory = Directory::create(data_dir).map_err(directory_error)?;
    let _lock = directory.lock().map_err(directory_error)?;
    if complete_switch(&directory).map_err(directory_error)? {
        return Ok(RestoreOutcome::Completed);
    }
    check_empty(&directory).map_err(directory_error)?;
    let source = Source { file, inspection: &inspection, backup };
    from_file(&source, &directory, RestoreOperation::Restore, None, operator, progress)
        .map(RestoreOutcome::New)
}

/// A verified snapshot and the options for restoring it.
pub(super) struct Source<'a> {
    pub(super) file: &'a Path,
    pub(super) inspection: &'a Inspection,
    pub(super) backup: Backup,
}

/// Builds the new directory from a verified snapshot and moves it into place.
pub(super) fn from_file(
    source: &Source<'_>,
    directory: &Directory,
    operation: RestoreOperation,
    old_node: Option<u64>,
    operator: &Operator,
    progress: &mut dyn FnMut(Progress),
) -> Result<NewCluster, SnapshotError> {
    let Source { file, inspection, backup } = source;
    let Some(from_cluster) = inspection.cluster_id.filter(|_| inspection.applied_index > 0) else {
        return Err(SnapshotError::Rejected(
            "the snapshot is from a node that did not belong to a cluster".to_owned(),
        ));
    };
    let name = file.file_name().unwrap_or(file.as_os_str()).to_string_lossy();
    let facts = Facts {
        cluster_id: generate_cluster_id()?,
        from_cluster,
        from_index: inspection.applied_index,
        from_state_hash: inspection.state_hash,
        source: format!("snapshot {name}"),
        actor: operator.actor(),
        time_ms: unix_ms(),
        term: inspection.applied_term + 1,
        backup: Some(*backup),
    };
    let mut seen = Progress { rows: 0, rows_total: inspection.rows };
    build_directory(directory, operation, facts, inspection.command_version, old_node, |add| {
        let opened = File::open(file).map_err(StoreError::file("open", file))?;
        let reader = SnapshotReader::read(unwrapped(BufReader::new(opened))?)?;
        reader.each_row(|family, _, key, value| {
            seen.rows += 1;
            if seen.rows.is_multiple_of(4_096) || seen.rows == seen.rows_total {
                progress(seen);
            }
            add(family, key, value)
        })
    })
}

/// Builds the new directory and switches to it. With `old_node`, that node's data is moved aside.
pub(super) fn build_directory(
    directory: &Directory,
    operation: RestoreOperation,
    facts: Facts,
    version: Option<u16>,
    old_node: Option<u64>,
    fill: impl FnOnce(&mut AddRow<'_>) -> Result<(), StoreError>,
) -> Result<NewCluster, SnapshotError> {
    let directory_error = |error| directory_error(&error);
    let node_id = new_node_id(directory).map_err(directory_error)?;
    let cluster_id = facts.cluster_id;
    let from_cluster = facts.from_cluster;
    let from_index = facts.from_index;
    let staging = StagingDirectory::begin(directory, operation).map_err(directory_error)?;
    let built = build(&staging.new_directory(), Plan { facts, node_id, version }, fill);
    let Built { index, state_hash, rows } = match built {
        Ok(built) => built,
        Err(error) => {
            staging.abandon();
            return Err(build_error(error));
        }
    };
    let retire = old_node.map(|old| Retire {
        folder: free_name(directory.root(), &format!("retired-{old:016x}")),
        text: format!(
            "this is what node {old:016x} of cluster {} left: it was recovered into cluster {} and \
             must never run again\n",
            hex::encode(from_cluster),
            hex::encode(cluster_id)
        ),
    });
    let retired = retire.as_ref().map(|retire| directory.root().join(&retire.folder));
    staging.switch(retire).map_err(|error| SnapshotError::Failed(error.to_string()))?;
    let node_id = NodeId(node_id);
    Ok(NewCluster {
        cluster_id,
        node_id,
        index,
        state_hash,
        from_cluster,
        from_index,
        rows,
        retired,
    })
}

/// Returns `wanted`, with a number appended if that name already exists in `folder`.
fn free_name(folder: &Path, wanted: &str) -> String {
    let taken = |name: &String| folder.join(name).exists();
    let numbered = (2..).map(|number| format!("{wanted}-{number}"));
    let mut names = std::iter::once(wanted.to_owned()).chain(numbered);
    names.find(|name| !taken(name)).unwrap_or_else(|| wanted.to_owned())
}

/// Generates a random cluster ID.
pub(super) fn generate_cluster_id() -> Result<[u8; 16], SnapshotError> {
    let mut id = [0; 16];
    random::fill(&mut id).map_err(|error| SnapshotError::Failed(error.to_string()))?;
    Ok(id)
}
