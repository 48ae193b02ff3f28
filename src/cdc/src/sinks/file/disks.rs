//! Notices that the files which a sink has written are gone with their disk.
//!
//! A missing file proves nothing, because log shippers delete what they have read, and earlier leaders wrote elsewhere. So each
//! disk is marked with an ID, and the checkpoint says which node has written which events to which disk.
//!
//! ```text
//!   the disk is here                        nothing is lost, whichever node wrote to it
//!   this node wrote to it, and it's gone    lost
//!   another member wrote to it              unknown, until that member leads
//!   its node is no longer a member          lost, unless the organization has moved away from that node
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use peat_gateway_crypto::{random, sha256};
use peat_gateway_state::command::RepairFrom;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::sinks::{
    Delivery, DeliveryLimits, Destination, Failure, Loss, Members, OpenContext, Receipt,
};

/// The folder in the sinks' root that has the disk's ID, as the name of an empty folder. A shipper would take a file.
const MARKS_FOLDER: &str = ".disk";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Checkpoint {
    /// A digest of the lineage, which a restore changes and a move doesn't.
    lineage: String,
    cluster: String,
    /// By the disk's ID.
    disks: BTreeMap<String, Written>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Written {
    /// The last node that saw the disk.
    node: u64,
    /// The disk has no event up to this sequence.
    after: u64,
}

impl Checkpoint {
    /// Compares the record with the disks that are `here`, and removes the lost ones. Returns where a repair must start.
    fn take_lost(&mut self, here: &BTreeSet<String>, members: &Members) -> Option<u64> {
        let mut lost_after = None;
        self.disks.retain(|id, written| {
            if here.contains(id) {
                return true;
            }
            let is_elsewhere = written.node != members.own.0
                && members.all.iter().any(|node| node.0 == written.node);
            if !is_elsewhere {
                lost_after = Some(written.after.min(lost_after.unwrap_or(u64::MAX)));
            }
            is_elsewhere
        });
        lost_after
    }
}

/// A destination on the leader's disk, with the record of where it has written.
struct Tracked {
    inner: Arc<dyn Destination>,
    marks: PathBuf,
    members: Arc<dyn Fn() -> Members + Send + Sync>,
    /// The ID of the disk that this worker writes to, or why it has none.
    disk: OnceCell<io::Result<String>>,
    checkpoint: Mutex<Checkpoint>,
}

/// Makes a destination report the loss of its disks, unless it can't be repaired.
pub(super) fn tracked(
    inner: Arc<dyn Destination>,
    context: &OpenContext<'_>,
) -> Arc<dyn Destination> {
    let Some((lineage, members)) = context.lineage.as_ref().zip(context.members.clone()) else {
        return inner;
    };
    let lineage = hex::encode(&sha256::digest(lineage)[..8]);
    let cluster = hex::encode(members().cluster_id);
    let stored = context
        .checkpoint
        .as_deref()
        .and_then(|text| serde_json::from_str::<Checkpoint>(text).ok());
    let has_moved = |stored: &Checkpoint| stored.lineage == lineage && stored.cluster != cluster;
    let disks = stored.filter(|stored| !has_moved(stored)).unwrap_or_default().disks;
    Arc::new(Tracked {
        inner,
        marks: context.node.file_sink_root.join(MARKS_FOLDER),
        members,
        disk: OnceCell::new(),
        checkpoint: Mutex::new(Checkpoint { lineage, cluster, disks }),
    })
}

impl Tracked {
    fn record(&self) -> MutexGuard<'_, Checkpoint> {
        self.checkpoint.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn on_marks<T: Send + 'static>(&self, work: fn(&Path) -> io::Result<T>) -> io::Result<T> {
        let marks = self.marks.clone();
        tokio::task::spawn_blocking(move || work(&marks)).await?
    }
}

impl Destination for Tracked {
    fn limits(&self) -> DeliveryLimits {
        self.inner.limits()
    }

    fn linger(&self) -> Duration {
        self.inner.linger()
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            let receipt = self.inner.deliver(batch).await?;
            if let Ok(id) = self.disk.get_or_init(|| self.on_marks(mark)).await
                && let Some(after) = batch.iter().map(|one| one.sequence.saturating_sub(1)).min()
            {
                let mut record = self.record();
                let new = || Written { node: (self.members)().own.0, after };
                let written = record.disks.entry(id.clone()).or_insert_with(new);
                written.after = written.after.min(after);
            }
            Ok(receipt)
        })
    }

    fn checkpoint(&self) -> Option<String> {
        let record = self.record();
        serde_json::to_string(&*record).ok().filter(|_| !record.disks.is_empty())
    }

    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        Box::pin(async move {
            // A delivery may mark the disk meanwhile, so only what was recorded before is judged.
            let mut known = self.record().clone();
            // A disk that can't be read isn't known to be lost, and the next delivery reports it.
            if let Ok(here) = self.on_marks(marks).await {
                let members = (self.members)();
                if let Some(after) = known.take_lost(&here, &members) {
                    let loss =
                        Loss::new(RepairFrom::After(after), serde_json::to_string(&known).ok());
                    return Err(Failure::lost(
                        "the sink's files are gone with their disk or their node",
                        loss,
                    ));
                }
                for (_, written) in
                    self.record().disks.iter_mut().filter(|(id, _)| here.contains(*id))
                {
                    written.node = members.own.0;
                }
            }
            let mut warnings = self.inner.check().await?;
            if let Some(Err(error)) = self.disk.get() {
                warnings.push(format!(
                    "a loss of the sink's files would go unnoticed, because {MARKS_FOLDER} can't be created in \
                     PEAT_FILE_SINK_DIR: {error}; make that directory writable, and pause and resume the sink"
                ));
            }
            Ok(warnings)
        })
    }
}

/// Returns the disk's IDs. It has several if sinks have marked it concurrently.
fn marks(folder: &Path) -> io::Result<BTreeSet<String>> {
    match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        entries => {
            entries?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
        }
    }
}

/// Returns an ID of the disk, which it gets if it has none.
fn mark(folder: &Path) -> io::Result<String> {
    let id = match marks(folder)?.pop_first() {
        Some(id) => id,
        None => {
            let mut bytes = [0; 8];
            random::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
            hex::encode(bytes)
        }
    };
    fs::create_dir_all(folder.join(&id))?;
    // A mark that a power cut removes would look like a lost disk.
    folder.ancestors().take(2).try_for_each(|parent| File::open(parent)?.sync_all())?;
    Ok(id)
}
