//! Generates the nodes' certificates, and reads the output of file sinks.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::recorder::Recorder;
use super::webhook::delivery;
use crate::history::{Delivery, Payload};

/// Writes a CA and one certificate for all hosts: `ca.pem`, `node.pem`, `node.key`.
///
/// # Errors
/// The certificates can't be generated or written.
pub fn certificates(directory: &Path, hosts: &[String]) -> Result<()> {
    Ok(peat_gateway_harness::certificates::generate(directory, hosts)?)
}

/// Records the events that a file sink has written. There is one file per epoch, and they are read in order.
///
/// # Errors
/// A file can't be read, or contains something other than events.
pub fn collect(root: &Path, sink: &str, recorder: &Recorder) -> Result<usize> {
    let lines = lines(root)?;
    for (epoch, line) in &lines {
        let delivery = delivery(line).with_context(|| format!("in {}", root.display()))?;
        let seen =
            Delivery { sink: sink.to_owned(), epoch: *epoch, acknowledged: true, ..delivery };
        recorder.record_observation(sink, Payload::Delivery(seen));
    }
    Ok(lines.len())
}

/// Returns the lines that a file sink has written, each with the epoch of its file.
pub(crate) fn lines(root: &Path) -> Result<Vec<(Option<u64>, Vec<u8>)>> {
    let mut files = Vec::new();
    let mut lines = Vec::new();
    list(root, &mut files)?;
    files.sort();
    for path in files {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let epoch = name.split(['.', '-']).next().and_then(|number| number.parse().ok());
        let bytes = std::fs::read(&path).with_context(|| format!("read {}", path.display()))?;
        // A torn last line was never acknowledged.
        let whole = bytes
            .split_inclusive(|byte| *byte == b'\n')
            .filter_map(|line| line.strip_suffix(b"\n"));
        lines.extend(whole.map(|line| (epoch, line.to_vec())));
    }
    Ok(lines)
}

fn list(directory: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(directory)?.flatten() {
        if entry.path().is_dir() {
            list(&entry.path(), files)?;
        } else {
            files.push(entry.path());
        }
    }
    Ok(())
}
