//! Detects disk stalls.
//!
//! In the benchmark, all nodes share one disk with each other and with other programs, so a disk stall stops
//! any cluster. With separate disks, a quorum would continue. To detect stalls, the probe repeatedly rewrites
//! and syncs a small file next to the nodes' data.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::Context;

/// The pause between two syncs.
const PAUSE: Duration = Duration::from_millis(5);
/// The size of the block that the probe writes before each sync.
const BYTES: usize = 4096;

/// Syncs a file repeatedly, until the result is taken or the probe is dropped.
pub(super) struct DiskProbe {
    keep_alive: Arc<()>,
    thread: JoinHandle<std::io::Result<Vec<(Instant, Instant)>>>,
}

impl DiskProbe {
    /// Starts the probe in an existing directory, after flushing all pending writes on the machine to disk.
    ///
    /// # Errors
    /// The file can't be written.
    pub(super) fn start(directory: &Path) -> anyhow::Result<Self> {
        let path = directory.join("probe");
        let file = File::create(&path)
            .and_then(|file| file.write_all_at(&[0; BYTES], 0).map(|()| file))
            .with_context(|| format!("could not write {}", path.display()))?;
        rustix::fs::sync();
        let keep_alive = Arc::new(());
        let probe = Arc::downgrade(&keep_alive);
        let thread = std::thread::Builder::new().name("disk-probe".into()).spawn(move || {
            let mut syncs = Vec::new();
            while probe.strong_count() > 0 {
                let begin = Instant::now();
                file.write_all_at(&[1; BYTES], 0)?;
                file.sync_data()?;
                syncs.push((begin, Instant::now()));
                std::thread::sleep(PAUSE);
            }
            Ok(syncs)
        })?;
        Ok(Self { keep_alive, thread })
    }

    /// Stops the probe, and returns the longest sync that was in flight between `from` and `to`.
    ///
    /// # Errors
    /// The disk failed.
    pub(super) fn longest(self, from: Instant, to: Instant) -> anyhow::Result<Duration> {
        drop(self.keep_alive);
        let syncs = self.thread.join().ok().context("the disk probe panicked")??;
        let seen = syncs.iter().filter(|(begin, end)| *end >= from && *begin <= to);
        Ok(seen.map(|(begin, end)| *end - *begin).max().unwrap_or_default())
    }
}
