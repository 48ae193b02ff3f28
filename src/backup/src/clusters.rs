//! Finds out which clusters have backups at a destination.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use peat_gateway_config::BucketUrl;

use super::encryption::ENCRYPTED_EXTENSION;
use super::names::Name;
use super::side_files::SideFiles;

/// Returns the start of the ID of each cluster that has a scheduled backup in a directory or a bucket. Blocks, and must be
/// called within a Tokio runtime.
///
/// # Errors
/// The destination can't be read. A directory that doesn't exist has no backups.
pub fn clusters_at(destination: &Path) -> io::Result<BTreeSet<String>> {
    let files = match BucketUrl::parse(destination) {
        Ok(Some(url)) => SideFiles::Bucket(url),
        _ => SideFiles::Directory(destination.to_owned()),
    };
    let cluster_of = |name: &str| {
        let name = Name::parse(name.strip_suffix(ENCRYPTED_EXTENSION).unwrap_or(name))?;
        Some(name.cluster.to_owned())
    };
    Ok(files.entries()?.iter().filter_map(|file| cluster_of(&file.name)).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use peat_gateway_state::ids::NodeId;

    use super::*;
    use crate::names::OwnFiles;

    #[test]
    fn only_scheduled_backups_name_a_cluster() {
        let directory = tempfile::tempdir().unwrap();
        assert!(clusters_at(&directory.path().join("missing")).unwrap().is_empty());
        let name = |cluster| OwnFiles::new(Path::new(""), [cluster; 16], NodeId(1)).name(7, 0);
        let partial = format!(".{}.part", name(3));
        for file in [name(1), name(2) + ENCRYPTED_EXTENSION, partial, "peat-notes.txt".to_owned()] {
            fs::write(directory.path().join(file), "").unwrap();
        }
        assert_eq!(
            Vec::from_iter(clusters_at(directory.path()).unwrap()),
            ["01010101", "02020202"]
        );
        assert!(clusters_at(&directory.path().join("peat-notes.txt")).is_err());
    }
}
