//! Tails the file sink's output, counting lines and keeping the most recent ones.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// Number of recent lines kept for the screen.
const LINES_KEPT: usize = 200;
/// Maximum bytes read from one file per poll. The rest is read on the next poll.
const READ_BYTES_MAX: u64 = 4 << 20;
/// Maximum directory depth searched under the root. Sink directories are shallower than this.
const DEPTH_MAX: usize = 4;

/// Tracks the read position in each file.
#[derive(Debug)]
pub(super) struct SinkTail {
    root: PathBuf,
    files: BTreeMap<PathBuf, Position>,
    lines: VecDeque<String>,
    total: u64,
}

#[derive(Debug, Default)]
struct Position {
    offset: u64,
    /// The start of a line that hasn't been completely written yet.
    unfinished: Vec<u8>,
}

impl SinkTail {
    /// Tails all files under `root`.
    pub(super) fn new(root: PathBuf) -> Self {
        Self { root, files: BTreeMap::new(), lines: VecDeque::new(), total: 0 }
    }

    /// Passes the lines written since the last poll to `inspect`. A file that can't be read is retried on the next poll.
    pub(super) fn poll(&mut self, mut inspect: impl FnMut(&str)) {
        let mut found = Vec::new();
        find(&self.root, DEPTH_MAX, &mut found);
        self.files.retain(|path, _| found.contains(path));
        for path in found {
            let position = self.files.entry(path.clone()).or_default();
            let before = position.offset;
            let Ok(new) = read_new(&path, position) else { continue };
            for line in new {
                inspect(&line);
                self.total += 1;
                self.lines.push_back(line);
                if self.lines.len() > LINES_KEPT {
                    self.lines.pop_front();
                }
            }
            // This file may have more lines, which precede those of the next one.
            if position.offset == before + READ_BYTES_MAX {
                return;
            }
        }
    }

    /// Returns the number of complete lines seen so far, including those from earlier runs.
    pub(super) fn total(&self) -> u64 {
        self.total
    }

    /// Returns the most recent lines, oldest first.
    pub(super) fn newest(&self, count: usize) -> impl Iterator<Item = &str> {
        self.lines.iter().skip(self.lines.len().saturating_sub(count)).map(String::as_str)
    }
}

/// Collects the regular files under a directory, sorted by name.
fn find(directory: &Path, depth: usize, found: &mut Vec<PathBuf>) {
    let Ok(entries) = std::fs::read_dir(directory) else { return };
    let mut entries: Vec<_> = entries.flatten().collect();
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() && depth > 0 => find(&entry.path(), depth - 1, found),
            Ok(kind) if kind.is_file() => found.push(entry.path()),
            _ => {}
        }
    }
}

fn read_new(path: &Path, position: &mut Position) -> io::Result<Vec<String>> {
    let mut file = File::open(path)?;
    if file.metadata()?.len() < position.offset {
        // A partial last line was truncated. The sink resumes at the start of a line.
        position.offset = file.metadata()?.len();
        position.unfinished.clear();
    }
    file.seek(SeekFrom::Start(position.offset))?;
    let mut bytes = std::mem::take(&mut position.unfinished);
    position.offset += file.take(READ_BYTES_MAX).read_to_end(&mut bytes)? as u64;
    let complete_len = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    position.unfinished = bytes.split_off(complete_len);
    Ok(String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn whole_lines_are_counted_once_across_files_and_polls() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("demo/stream");
        std::fs::create_dir_all(&directory).unwrap();
        let mut tail = SinkTail::new(root.path().to_owned());
        tail.poll(|_| {});
        assert_eq!(tail.total(), 0);
        let mut first = File::create(directory.join("1.ndjson")).unwrap();
        first.write_all(b"a\nb\nunfini").unwrap();
        tail.poll(|_| {});
        assert_eq!(tail.total(), 2);
        first.write_all(b"shed\n").unwrap();
        std::fs::write(directory.join("2.ndjson"), "c\n").unwrap();
        tail.poll(|_| {});
        assert_eq!(tail.total(), 4);
        assert_eq!(tail.newest(2).collect::<Vec<_>>(), ["unfinished", "c"]);
    }

    #[test]
    fn a_truncated_line_is_not_counted() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("1.ndjson");
        std::fs::write(&path, "a\ntorn").unwrap();
        let mut tail = SinkTail::new(root.path().to_owned());
        tail.poll(|_| {});
        std::fs::write(&path, "a\n").unwrap();
        tail.poll(|_| {});
        std::fs::write(&path, "a\nb\n").unwrap();
        tail.poll(|_| {});
        assert_eq!(tail.newest(9).collect::<Vec<_>>(), ["a", "b"]);
    }
}
