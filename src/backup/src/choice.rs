//! Chooses the backup to read from a directory or a bucket.
//!
//! The highest log index wins, because a node that is cut off keeps saving an old state. Between clusters, only the operator
//! can choose: the one that saved last may be an empty replacement. The same goes for the two sides of a rollback.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use super::BackupFile;
use super::encryption::ENCRYPTED_EXTENSION;
use super::names::{self, Name};
use super::retention::{MARKS_FOLDER, marked_names};
use super::side_files::SideFiles;

/// Returns the path of the newest backup in a directory, which may be a copy of a bucket. Blocks.
///
/// # Errors
/// The directory can't be read, or has no backups, or has those of several clusters or histories.
pub fn newest_in(directory: &Path) -> io::Result<PathBuf> {
    let backups = names::list(directory, |name| Some(parse(name)?.index))?;
    let marked = marked_names(&SideFiles::new(directory, MARKS_FOLDER))?;
    Ok(directory.join(&newest(&backups, &marked)?.name))
}

/// Parses the name of a scheduled backup, whether or not it is encrypted.
fn parse(name: &str) -> Option<Name<'_>> {
    Name::parse(name.strip_suffix(ENCRYPTED_EXTENSION).unwrap_or(name))
}

/// Returns the newest backup. `marked` names those that are ahead of their cluster.
pub(super) fn newest<'b>(
    backups: &'b [BackupFile],
    marked: &BTreeSet<String>,
) -> io::Result<&'b BackupFile> {
    let mut named: Vec<_> =
        backups.iter().filter_map(|backup| Some((parse(&backup.name)?, backup))).collect();
    named.sort_by_key(|(name, _)| (name.index, name.repeat, name.node));
    let mut histories = BTreeMap::new();
    for (name, backup) in named {
        histories.insert((name.cluster, marked.contains(&backup.name)), backup);
    }
    match histories.into_values().collect::<Vec<_>>().as_slice() {
        [only] => Ok(only),
        [] => Err(io::Error::other(
            "it has no scheduled backups; check PEAT_BACKUP_DIR of the old cluster, or name a snapshot file",
        )),
        several => {
            let lines: String = several.iter().map(|backup| describe(backup, marked)).collect();
            Err(io::Error::other(format!(
                "it has backups of several clusters or histories; add one of these names to it:{lines}"
            )))
        }
    }
}

fn describe(
    BackupFile { name, bytes, saved_at, .. }: &BackupFile,
    marked: &BTreeSet<String>,
) -> String {
    let saved_at = UNIX_EPOCH + Duration::from_millis(saved_at.unsigned_abs());
    let saved_at = humantime::format_rfc3339_seconds(saved_at);
    let note = if marked.contains(name) { ", lost in a rollback" } else { "" };
    format!("\n  {name} ({saved_at}, {bytes} bytes{note})")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use peat_gateway_state::ids::NodeId;

    use super::*;
    use crate::names::OwnFiles;

    fn name(cluster: u8, index: u64, node: u64) -> String {
        OwnFiles::new(Path::new(""), [cluster; 16], NodeId(node)).name(index, 0)
    }

    #[test]
    fn the_highest_index_is_chosen_whatever_else_the_directory_holds() {
        for seed in 0..50 {
            let mut random = fastrand::Rng::with_seed(seed);
            let directory = tempfile::tempdir().unwrap();
            let put = |name: &str| fs::write(directory.path().join(name), "").unwrap();
            let highest = name(1, u64::MAX, 1);
            for foreign in ["peat-notes.enc", "peat-a-1-b.snapshot", "today.snapshot"] {
                put(foreign);
            }
            put(&format!(".{highest}.part"));
            put(&format!("{highest}.bak"));
            fs::create_dir(directory.path().join(highest)).unwrap();
            let mut indexes: Vec<u64> = (0..6).map(|power| 9 * 10_u64.pow(power)).collect();
            random.shuffle(&mut indexes);
            let mut saved = BTreeMap::new();
            for &index in &indexes[..random.usize(1..=6)] {
                let extension = if random.bool() { ENCRYPTED_EXTENSION } else { "" };
                let name = name(1, index, random.u64(..)) + extension;
                put(&name);
                saved.insert(index, directory.path().join(name));
            }
            let expected = saved.into_values().next_back().unwrap();
            assert_eq!(newest_in(directory.path()).unwrap(), expected, "seed {seed}");
        }
    }

    #[test]
    fn the_operator_chooses_between_clusters() {
        let directory = tempfile::tempdir().unwrap();
        let failure = || newest_in(directory.path()).unwrap_err().to_string();
        assert!(failure().contains("no scheduled backups"));
        for name in [name(1, 8, 1), name(1, 9, 1), name(2, 3, 1)] {
            fs::write(directory.path().join(name), "").unwrap();
        }
        let listed = |name: String| failure().contains(&name);
        assert!(listed(name(1, 9, 1)) && listed(name(2, 3, 1)) && !listed(name(1, 8, 1)));
    }
}
