//! Deletes the files of file sinks after their retention. It runs on every node, because each former leader has some.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use peat_gateway_cluster::Handle;
use peat_gateway_cluster::internal::retention_time;
use peat_gateway_state::query;
use peat_gateway_state::record::Sink;

use super::directory::PARTIAL_SUFFIX;
use super::{partitions, writer};
use crate::sinks::{Settings, SinkType};

/// Minimum interval between passes.
const INTERVAL: Duration = Duration::from_secs(2);
/// After a pass, the node waits this many times as long before the next one.
const DELAY_FACTOR: u32 = 1000;

/// Deletes expired files below the nodes' sink directory, until the future is dropped.
pub async fn expire_files(handle: Handle, root: PathBuf) {
    loop {
        let (handle, root) = (handle.clone(), root.clone());
        let pass = tokio::task::spawn_blocking(move || {
            let started = Instant::now();
            let sinks = query::all_sinks(&handle.local_view()).unwrap_or_else(|error| {
                tracing::warn!(%error, "failed to read the retention of file sinks");
                Vec::new()
            });
            let shortest = sinks.iter().filter_map(|sink| expire_sink(sink, &root, &handle)).min();
            delay(started.elapsed(), shortest)
        });
        tokio::time::sleep(pass.await.unwrap_or(INTERVAL)).await;
    }
}

/// Returns the pause after a pass. One slow pass on a busy disk must not keep files for many times their retention.
fn delay(took: Duration, shortest_retention: Option<Duration>) -> Duration {
    let limit = shortest_retention.unwrap_or_default().clamp(INTERVAL, INTERVAL * 300);
    (took * DELAY_FACTOR).clamp(INTERVAL, limit)
}

/// Deletes a sink's expired files, and returns its retention if it has one.
fn expire_sink(sink: &Sink, root: &Path, handle: &Handle) -> Option<Duration> {
    let Ok(Settings { sink_type: SinkType::File(settings), options }) =
        Settings::read(&sink.sink_type)
    else {
        return None;
    };
    let retention = Duration::from_millis(options.file?.retention_ms?);
    if let Ok(folder) = super::folder(&settings, &sink.org_id)
        && let Err(error) = expire(
            &root.join(folder),
            UNIX_EPOCH + Duration::from_millis(retention_time(handle)).saturating_sub(retention),
        )
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(org = %sink.org_id, sink = %sink.sink_id, %error, "failed to delete expired files");
    }
    Some(retention)
}

/// Deletes the sink's own files in a directory and its partitions. Anything else there belongs to someone else.
pub(super) fn expire(directory: &Path, cutoff: SystemTime) -> io::Result<()> {
    let is_expired = |metadata: std::fs::Metadata| metadata.modified().is_ok_and(|at| at <= cutoff);
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let (name, path, kind) = (entry.file_name(), entry.path(), entry.file_type()?);
        let name = name.to_string_lossy();
        let is_own = writer::parse_file_name(&name).is_some()
            || [partitions::SUFFIX, PARTIAL_SUFFIX].iter().any(|suffix| name.ends_with(suffix));
        if kind.is_dir() && ["collection=", "date="].iter().any(|key| name.starts_with(key)) {
            let is_old = is_expired(entry.metadata()?);
            expire(&path, cutoff)?;
            if is_old {
                // This fails unless the folder is empty.
                std::fs::remove_dir(&path).ok();
            }
        } else if kind.is_file() && is_own && is_expired(entry.metadata()?) {
            // The lock keeps a writer from appending between the last check and the deletion.
            let file = File::open(&path)?;
            if file.try_lock().is_ok() && is_expired(file.metadata()?) {
                std::fs::remove_file(&path)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_pass_delays_the_next_by_no_more_than_the_shortest_retention() {
        let (took, seconds) = (Duration::from_millis(200), Duration::from_secs);
        assert_eq!(delay(took, None), INTERVAL);
        assert_eq!(delay(took, Some(seconds(30))), seconds(30));
        assert_eq!(delay(took, Some(seconds(86_400))), seconds(200));
    }
}
