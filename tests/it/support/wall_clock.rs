//! Sets the wall clock of processes with libfaketime. The monotonic clock keeps running.

use std::path::Path;

use super::cli;
use super::cluster::Cluster;

/// Makes the nodes follow [`set`] from their next start, beginning with this offset.
pub fn install(cluster: &mut Cluster, offset: &str) {
    set(cluster, offset);
    for (name, value) in variables(cluster.directory()) {
        cluster.set(name, &value);
    }
}

/// Returns the environment of a process that follows [`set_in`] for this directory.
pub fn variables(directory: &Path) -> [(&'static str, String); 4] {
    [
        ("LD_PRELOAD", "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1".to_owned()),
        ("FAKETIME_TIMESTAMP_FILE", cli::text(&directory.join("clock")).to_owned()),
        ("FAKETIME_CACHE_DURATION", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ]
}

/// Sets the offset from this machine's clock, such as `+12h`. Running nodes see it within a second.
pub fn set(cluster: &Cluster, offset: &str) {
    set_in(cluster.directory(), offset);
}

/// Like [`set`], for the processes that have the [`variables`] of this directory.
pub fn set_in(directory: &Path, offset: &str) {
    let unfinished = directory.join("clock.new");
    std::fs::write(&unfinished, offset).expect("the clock is written");
    std::fs::rename(unfinished, directory.join("clock")).expect("the clock is replaced");
}
