//! The file sink: NDJSON files on the leader, one per epoch. With options, it writes `partitions` to a `directory` instead.
//!
//! ```text
//!  <root>/<org>/<name>/00000000000000000042-00000000.ndjson    the epoch's first file
//!                      00000000000000000042-00000001.ndjson    after rotation by size or age, a failed write,
//!                                                              or the first file being moved or removed
//! ```
//!
//! A single lane preserves the organization's event order. A batch is acknowledged after `fdatasync`, and a
//! new file's directory is synced before its first batch. The epoch in the file name keeps leaders from
//! writing to the same file, even if several nodes share a directory. Readers should consume only complete
//! lines and deduplicate by `event_id`.

pub(super) mod authors;
mod config;
mod directory;
mod disks;
mod folder;
mod folders;
pub(super) mod partitions;
pub(crate) mod retention;
mod writable;
mod writer;

#[cfg(test)]
mod object_tests;
#[cfg(test)]
mod retention_tests;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use peat_gateway_api_types::{FileSink, FileTarget};
use peat_gateway_state::audit::CLUSTER_CHAIN;
use peat_gateway_state::ids::OrgId;

use super::{Delivery, DeliveryLimits, Destination, Failure, Invalid, Open, OpenContext, Receipt};
pub(super) use config::{check_accumulation, check_folder, check_options};
use partitions::Partitions;
pub(super) use writable::check_writable;
use writer::Writer;

/// Maximum number of events written per `fdatasync`.
const BATCH_EVENTS_MAX: usize = 4096;
/// Maximum bytes written per `fdatasync`.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Minimum number of files that a sink with a retention starts during that time.
const FILES_PER_RETENTION: u64 = 10;

/// A directory of NDJSON files.
pub(crate) struct FileDestination {
    writer: Arc<Mutex<Writer>>,
}

impl Open for FileTarget {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let Self { sink, options: file, partition_by } = self;
        let directory = context.node.file_sink_root.join(folder(sink, context.org)?);
        let author = authors::of_writer(&context.writer);
        if file.partitioned {
            let store = directory::Directory { path: directory, author };
            return Ok(disks::tracked(
                Arc::new(Partitions::new(store, sink, *partition_by)),
                context,
            ));
        }
        // A file expires as a whole, so one that is written indefinitely would never expire.
        let age_ms = [sink.rotate_ms, file.retention_ms.map(|ms| ms / FILES_PER_RETENTION)]
            .into_iter()
            .flatten()
            .min();
        let writer = Writer::new(directory, context.epoch, author)
            .with_rotation(sink.rotate_bytes, age_ms.map(Duration::from_millis));
        Ok(disks::tracked(Arc::new(FileDestination::new(writer)), context))
    }
}

/// Returns `<org>/<name>`.
pub(super) fn folder(sink: &FileSink, org: &OrgId) -> Result<String, Invalid> {
    for component in [org.as_str(), &sink.name] {
        // Valid IDs contain no path separators or dots. The name of the cluster's audit chain is
        // reserved, so it would fail validation.
        if component != CLUSTER_CHAIN {
            OrgId::parse(component)
                .map_err(|error| Invalid::new("name", format!("file sink name: {error}")))?;
        }
    }
    Ok(format!("{org}/{}", sink.name))
}

impl FileDestination {
    fn new(writer: Writer) -> Self {
        Self { writer: Arc::new(Mutex::new(writer)) }
    }
}

impl Destination for FileDestination {
    fn limits(&self) -> DeliveryLimits {
        DeliveryLimits {
            lanes: 1,
            attempts_max: 1,
            batch_events: BATCH_EVENTS_MAX,
            batch_bytes: BATCH_BYTES_MAX,
            writes_objects: false,
        }
    }

    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        if let Ok(mut writer) = self.writer.try_lock() {
            writer.close_if_old();
        }
        Box::pin(async { Ok(Vec::new()) })
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        let mut lines = Vec::with_capacity(batch.iter().map(|one| one.body.len() + 1).sum());
        for delivery in batch {
            lines.extend_from_slice(&delivery.body);
            lines.push(b'\n');
        }
        let writer = Arc::clone(&self.writer);
        Box::pin(async move {
            let writing = tokio::task::spawn_blocking(move || {
                // A writer that panicked has no open file, so its next append opens one.
                writer.lock().unwrap_or_else(PoisonError::into_inner).append(&lines)
            });
            let reason = match writing.await {
                Ok(Ok(file)) => return Ok(Receipt::new(0, format!("synced to {file}"))),
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            // A disk error isn't specific to any event.
            Err(Failure::down(reason))
        })
    }
}
