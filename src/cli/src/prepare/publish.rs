//! Writes a prepared directory. It appears or changes completely, or not at all.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use peat_gateway_host::private_file;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::directory::{Directory, Files, MANIFEST, NODES, REPLACEMENT_PREFIX, node_path};
use super::node::{DROP_IN, INSTALLER};
use super::{invalid, rejected};
use crate::{Exit, Failure, pki};

/// The path of the directory to write.
pub(super) enum Target {
    /// It doesn't exist, or is empty.
    Unused(PathBuf),
    /// It has the previous directory, which no other run may change meanwhile.
    InPlace { path: PathBuf, _lock: File },
}

impl Target {
    /// Fails unless a new directory can take this path.
    pub(super) fn unused(path: &Path) -> Result<Self, Failure> {
        // This drops a final slash, with which the system would follow a link.
        let path: PathBuf = path.components().collect();
        let shown = path.display();
        if path.file_name().is_none() {
            return Err(invalid(format!(
                "--dir {shown} must end with the name of a new directory"
            )));
        }
        let is_empty = |mut entries: fs::ReadDir| entries.next().is_none();
        let Ok(found) = path.symlink_metadata() else { return Ok(Self::Unused(path)) };
        if found.is_dir() && fs::read_dir(&path).is_ok_and(is_empty) {
            return Ok(Self::Unused(path));
        }
        let advice = if path.join(MANIFEST).exists() {
            format!("to add nodes or renew certificates, pass --from {shown} without --dir")
        } else {
            "choose a new --dir".to_owned()
        };
        Err(rejected(format!("{shown} already exists, and is never overwritten; {advice}")))
    }

    /// Locks an existing directory.
    pub(super) fn in_place(path: &Path) -> Result<Self, Failure> {
        let path: PathBuf = path.components().collect();
        let shown = path.display();
        let unusable = |error| invalid(format!("could not open {shown}: {error}"));
        if std::env::current_dir()?.starts_with(path.canonicalize().map_err(unusable)?) {
            return Err(invalid("the directory is replaced as a whole, so run this outside of it"));
        }
        let lock = File::open(&path).map_err(unusable)?;
        // Some network file systems have no locks for directories.
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            return Err(rejected(format!("another `prepare` is changing {shown}; wait for it")));
        }
        Ok(Self::InPlace { path, _lock: lock })
    }

    pub(super) fn path(&self) -> &Path {
        let (Self::Unused(path) | Self::InPlace { path, .. }) = self;
        path
    }

    /// Writes everything under a hidden name, and renames it. Unless `then` succeeds too, that is undone.
    pub(super) fn publish(
        &self,
        directory: &Directory,
        then: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let failed = |error: io::Error| {
            Failure::new(
                Exit::Failed,
                format!("could not write {}: {error}", self.path().display()),
            )
        };
        let path = match self {
            Self::Unused(path) => path.clone(),
            // A link must keep leading to the directory.
            Self::InPlace { path, .. } => path.canonicalize().map_err(failed)?,
        };
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let parent = parent.unwrap_or_else(|| Path::new("."));
        fs::create_dir_all(parent).map_err(failed)?;
        let suffix = pki::random_secret().map_err(|error| failed(io::Error::other(error)))?;
        let hidden = parent.join(format!(".peat-unfinished-{suffix:.16}"));
        let renamed = self.write(directory, &hidden).and_then(|()| self.rename(&hidden, &path));
        let mut outcome = renamed.map_err(failed);
        if outcome.is_ok() {
            outcome = sync(parent).map_err(failed).and_then(|()| then());
            if outcome.is_err() {
                drop(self.rename(&path, &hidden));
            }
        }
        // This is the previous directory, or one that wasn't published.
        drop(fs::remove_dir_all(&hidden));
        outcome
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        match self {
            // This fails if the path has any content, so concurrent runs can't mix their secrets.
            Self::Unused(_) => fs::rename(from, to),
            Self::InPlace { .. } => renameat_with(CWD, from, CWD, to, RenameFlags::EXCHANGE)
                .map_err(|error| {
                    io::Error::other(format!(
                        "{error}; if its file system can't exchange directories, pass a new --dir"
                    ))
                }),
        }
    }

    fn write(&self, directory: &Directory, root: &Path) -> io::Result<()> {
        for (host, files) in &directory.nodes {
            write_files(&node_path(root, host), files)?;
        }
        sync(&root.join(NODES))?;
        write_files(root, &directory.files)?;
        if let Self::InPlace { path, .. } = self {
            link_other_files(path, root, |entry| {
                let name = entry.file_name().unwrap_or_default().to_string_lossy();
                name == MANIFEST || name.starts_with(REPLACEMENT_PREFIX)
            })?;
            // A directory with an installer that isn't in the new one is that of a removed node.
            link_other_files(&path.join(NODES), &root.join(NODES), |entry| {
                entry.join(INSTALLER).exists()
            })?;
            for host in directory.nodes.keys().filter(|host| node_path(path, host).exists()) {
                link_other_files(&node_path(path, host), &node_path(root, host), |entry| {
                    entry.ends_with(DROP_IN)
                })?;
            }
        }
        // The manifest comes last, so that `--from` rejects what a killed run has left.
        write_files(root, &Files::from([(MANIFEST.to_owned(), directory.manifest.to_file())]))
    }
}

/// Keeps what the operator has put into the directory, such as notes or a CA's key.
fn link_other_files(previous: &Path, new: &Path, is_ours: fn(&Path) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(previous)? {
        let entry = entry?;
        let kept = new.join(entry.file_name());
        if !kept.exists() && !is_ours(&entry.path()) {
            link_tree(&entry.path(), &kept)?;
        }
    }
    sync(new)
}

fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    if !from.symlink_metadata()?.is_dir() {
        return fs::hard_link(from, to);
    }
    DirBuilder::new().mode(0o700).create(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        link_tree(&from.join(&name), &to.join(&name))?;
    }
    sync(to)
}

fn write_files(directory: &Path, files: &Files) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    for (name, content) in files {
        let mut file = private_file::create(&directory.join(name))?;
        file.write_all(content)?;
        file.sync_all()?;
    }
    sync(directory)
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}
