//! The data directory: its owner, its format, and the lock that restricts it to one process.
//!
//! ```text
//!  LOCK         held by the process that uses the directory
//!  FORMAT       "peat-gateway data directory", format number, the cluster's version
//!  synced       what must be in the log after a crash, see `synced`
//!  promises     the votes and acks that other nodes reported as persisted, see `peer_acks`
//!  ignored-clusters  other clusters that an operator has accepted, see `node::other_clusters`
//!  log/         the log, see `segments`
//!  db/          RocksDB
//!  ballast      reserved space that is released when the disk is full, see `space`
//!  OUT-OF-SERVICE  why this directory must never be used again, see `quarantine`
//!  snapshots/   snapshots in transit between nodes, as N.tmp; those are removed at startup
//!  REMOVED      the node was removed from the cluster; its data is never used again
//!  removed/     the data of a removed node that a new node has replaced, see `removed`
//!  UNFINISHED   a restore or recovery is in progress or was interrupted; see `restore::staging`
//!  RETIRED      a recovery moved this directory aside; it is never opened again
//! ```

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peat_gateway_state::VERSION;
use peat_gateway_state::version_gates::FIRST_VERSION;
use rustix::fs::FlockOperation;

use super::error::{OpenError, StoreError, describe_failure, is_full, is_restriction};
use super::steps::step;
use super::synced::SyncedFile;
use crate::error::StartError;

/// How long startup waits for the directory lock. An exiting process, or a child that it has just
/// forked, briefly keeps holding the lock. After this timeout the directory is considered in use.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay between attempts to acquire the lock.
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(20);
/// The format version of the data directory.
const FORMAT: u32 = 3;
/// The first line of `FORMAT`.
const TITLE: &str = "peat-gateway data directory";
/// Entries that are ignored when checking whether a directory is empty: the volume's `lost+found`, our
/// lock, and the temporary FORMAT file left if the first startup was killed.
const IGNORED: [&str; 3] = ["lost+found", "LOCK", "FORMAT.tmp"];
/// The file in which the single-node gateway keeps its data.
const SINGLE_NODE_STORE: &str = "gateway.redb";
/// The file that marks an unfinished restore or recovery. It names the operation and the stage
/// reached.
pub(super) const UNFINISHED: &str = "UNFINISHED";
/// The file that marks a directory as retired and contains the reason.
pub(super) const RETIRED: &str = "RETIRED";
/// The file that records the votes and entries that other nodes have reported as persisted.
pub(super) const PEER_ACKS: &str = "promises";
/// The marker file that records that the node's data is corrupt or was rolled back.
pub(super) const OUT_OF_SERVICE: &str = "OUT-OF-SERVICE";
/// The marker file that records that the node was removed from its cluster.
pub(super) const REMOVED: &str = "REMOVED";

/// The state of a directory's `FORMAT` file.
enum FormatFile {
    /// This build can read the format that it names.
    Supported,
    Missing,
    Malformed,
}

/// Paths of a data directory.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    root: PathBuf,
}

/// Excludes other processes until it is dropped or this process exits for any reason.
pub(crate) struct DirectoryLock {
    _file: File,
}

impl Directory {
    /// Returns the paths of a directory, without accessing it.
    pub(super) fn at(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    /// Creates the directory if it doesn't exist. A new or empty one becomes private, because the log and the database
    /// have documents in plaintext.
    pub(crate) fn create(root: &Path) -> Result<Self, StartError> {
        let directory = Self::at(root);
        directory.check(fs::create_dir_all(root), "create it; give the process write access")?;
        let is_ignored =
            |entry: fs::DirEntry| IGNORED.iter().any(|name| entry.file_name() == *name);
        if fs::read_dir(root).is_ok_and(|entries| entries.flatten().all(is_ignored)) {
            // This fails for a volume that belongs to another user, as on Kubernetes. Its owner decides who may read it.
            let private = |found: fs::Metadata| {
                fs::Permissions::from_mode(found.permissions().mode() & 0o700)
            };
            if let Err(error) =
                fs::metadata(root).and_then(|found| fs::set_permissions(root, private(found)))
            {
                tracing::info!(%error, "keeping the permissions of the new data directory");
            }
        }
        Ok(directory)
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(super) fn database(&self) -> PathBuf {
        self.root.join("db")
    }

    pub(super) fn synced(&self) -> PathBuf {
        self.root.join("synced")
    }

    pub(super) fn peer_acks(&self) -> PathBuf {
        self.root.join(PEER_ACKS)
    }

    pub(super) fn log(&self) -> PathBuf {
        self.root.join("log")
    }

    pub(super) fn ballast(&self) -> PathBuf {
        self.root.join("ballast")
    }

    pub(super) fn out_of_service(&self) -> PathBuf {
        self.root.join(OUT_OF_SERVICE)
    }

    pub(super) fn snapshots(&self) -> PathBuf {
        self.root.join("snapshots")
    }

    /// Acquires the lock, waiting briefly in case the previous holder is exiting.
    pub(crate) fn lock(&self) -> Result<DirectoryLock, StartError> {
        let path = self.root.join("LOCK");
        let opened =
            OpenOptions::new().create(true).truncate(false).read(true).write(true).open(&path);
        let file = self.check(opened, "open LOCK; give the process write access")?;
        let end = Instant::now() + LOCK_TIMEOUT;
        let locked = loop {
            match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
                Err(error) if error == rustix::io::Errno::WOULDBLOCK && Instant::now() < end => {
                    std::thread::sleep(LOCK_RETRY_DELAY);
                }
                other => break other,
            }
        };
        match locked {
            Ok(()) => Ok(DirectoryLock { _file: file }),
            Err(error) if error == rustix::io::Errno::WOULDBLOCK => Err(self.error(
                "another process is using it; stop that process or choose another directory"
                    .to_owned(),
            )),
            Err(error) => Err(self.error(format!("could not lock it: {error}"))),
        }
    }

    /// Rejects a directory that is retired, or in which a restore or recovery was interrupted. A node must
    /// never run on either.
    pub(super) fn check_finished(&self) -> Result<(), StartError> {
        self.check_not_retired()?;
        let Some(text) = self.read_marker(UNFINISHED)? else { return Ok(()) };
        Err(self.error(match text.lines().next() {
            Some("recover") => "a recovery of it was interrupted; run `peat-gateway cluster \
                 recover` on it again and let it finish"
                .to_owned(),
            _ => "a restore into it was interrupted; run `peat-gateway snapshot restore` on it again \
                 and let it finish"
                .to_owned(),
        }))
    }

    /// Rejects a directory that a recovery has retired.
    pub(crate) fn check_not_retired(&self) -> Result<(), StartError> {
        let Some(text) = self.read_marker(RETIRED)? else { return Ok(()) };
        let text = text.trim();
        Err(self.error(format!("{text}; delete it when you no longer need its contents")))
    }

    /// Rejects a directory that isn't a node's data directory, or whose format this build can't read. A node's
    /// directory passes even if `FORMAT` is corrupt, so that it can be recovered.
    pub(crate) fn check_ours(&self) -> Result<(), StartError> {
        match self.read_format()? {
            FormatFile::Supported => Ok(()),
            FormatFile::Missing | FormatFile::Malformed if self.has_lost_format() => Ok(()),
            FormatFile::Missing | FormatFile::Malformed => {
                Err(self.error("it is not a node's data directory".to_owned()))
            }
        }
    }

    /// Whether a directory without a valid `FORMAT` is a node's. An interrupted recovery removes the file on purpose.
    fn has_lost_format(&self) -> bool {
        SyncedFile::open(&self.synced()).is_ok() && !self.root.join(UNFINISHED).exists()
    }

    /// Returns the contents of a marker file, or `None` if it doesn't exist.
    pub(super) fn read_marker(&self, name: &str) -> Result<Option<String>, StartError> {
        match fs::read_to_string(self.root.join(name)) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.error(format!("could not read {name}: {error}"))),
        }
    }

    /// Marks the directory as a peat-gateway data directory with the given cluster version.
    pub(super) fn write_format(&self, version: u16) -> Result<(), StartError> {
        self.write_marker("FORMAT", &format_text(version))
    }

    /// Durably writes a marker file in the directory.
    pub(super) fn write_marker(&self, name: &str, text: &str) -> Result<(), StartError> {
        let written = self.write_durably(&self.root.join(name), text.as_bytes());
        self.check(written, &format!("write {name}"))
    }

    /// Checks that the directory is ours and has a format that this build can read. Marks a new one as ours.
    pub(super) fn check_format(&self) -> Result<(), OpenError> {
        match self.read_format()? {
            FormatFile::Supported => Ok(()),
            FormatFile::Missing | FormatFile::Malformed if self.has_lost_format() => {
                Err(OpenError::Corrupt("its FORMAT file is missing or corrupt".to_owned()))
            }
            FormatFile::Malformed => {
                let reason =
                    "its FORMAT file was not written by peat-gateway; choose another directory";
                Err(self.error(reason.to_owned()).into())
            }
            FormatFile::Missing => {
                self.check_unused()?;
                Ok(self.write_format(FIRST_VERSION)?)
            }
        }
    }

    /// Rejects a directory that contains another program's files.
    fn check_unused(&self) -> Result<(), StartError> {
        if self.root.join(SINGLE_NODE_STORE).exists() {
            return Err(self.error(format!(
                "it contains {SINGLE_NODE_STORE}, the store of the single-node gateway, with the root of \
                 trust of every mesh; keep that file, start with an empty directory, and copy the data \
                 with `peat-gateway import` (see docs/operations/migrate.md)"
            )));
        }
        let entries = self.check(fs::read_dir(&self.root), "list it")?;
        for entry in entries {
            let name = self.check(entry, "list it")?.file_name();
            if !IGNORED.iter().any(|ignored| name == *ignored) {
                return Err(self.error(format!(
                    "it contains {}, but is not marked as a peat-gateway data directory; choose an \
                     empty one",
                    name.display()
                )));
            }
        }
        Ok(())
    }

    /// Rejects a directory whose node was removed.
    pub(super) fn check_not_removed(&self) -> Result<(), StartError> {
        match fs::read_to_string(self.root.join(REMOVED)) {
            Ok(text) => Err(StartError::Removed {
                path: self.root.display().to_string(),
                reason: text.trim().to_owned(),
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(self.error(format!("could not read REMOVED: {error}"))),
        }
    }

    /// Marks the directory as belonging to a removed node. Durable on return.
    pub(super) fn mark_removed(&self, reason: &str) -> io::Result<()> {
        self.write_durably(&self.root.join(REMOVED), reason.as_bytes())
    }

    /// Reads `FORMAT`, and rejects a format or cluster version that this build doesn't support.
    fn read_format(&self) -> Result<FormatFile, StartError> {
        let bytes = match fs::read(self.root.join("FORMAT")) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(FormatFile::Missing);
            }
            Err(error) => return Err(self.error(format!("could not read FORMAT: {error}"))),
        };
        let text = String::from_utf8_lossy(&bytes);
        let mut lines = text.lines();
        let title = lines.next();
        let mut number = |name: &str| {
            lines.next().and_then(|line| line.strip_prefix(name)).and_then(|text| text.parse().ok())
        };
        match (title, number("format ")) {
            (Some(TITLE), Some(FORMAT)) => match number("cluster version ") {
                Some(version) => self.check_version(version).map(|()| FormatFile::Supported),
                None => Ok(FormatFile::Malformed),
            },
            (Some(TITLE), Some(newer)) if newer > FORMAT => Err(self.error(format!(
                "its format is {newer}, but this version of peat-gateway reads up to {FORMAT}; start \
                 the newer version that wrote it"
            ))),
            (Some(TITLE), Some(older)) => Err(self.error(format!(
                "its format is {older}, but this version of peat-gateway reads only {FORMAT}; start \
                 the older version that wrote it"
            ))),
            _ => Ok(FormatFile::Malformed),
        }
    }

    /// Returns the cluster version that a directory's `FORMAT` has; `None` without that file.
    pub(crate) fn marked_version(root: &Path) -> Option<u16> {
        fs::read_to_string(root.join("FORMAT")).ok().map(|text| marked_version(&text))
    }

    /// Rejects a directory whose cluster version this build doesn't support.
    pub(super) fn check_cluster(&self, version: u16) -> Result<(), StartError> {
        if version < FIRST_VERSION {
            return Err(self.error(format!(
                "its cluster has version {version}, but this build supports {FIRST_VERSION} to {VERSION}; \
                 start the build that last ran here, finish the cluster upgrade (`peat-gateway cluster \
                 upgrade`), and then switch to this build"
            )));
        }
        self.check_version(version.into())
    }

    /// Rejects a directory whose cluster version is too new for this build.
    fn check_version(&self, version: u32) -> Result<(), StartError> {
        if version <= u32::from(VERSION) {
            return Ok(());
        }
        Err(self.error(format!(
            "its cluster has version {version}, but this build supports up to {VERSION}; start the \
             newer build that last ran here. After the cluster version is raised, the only way to \
             return to an older build is to restore a backup taken before the upgrade"
        )))
    }

    /// Writes the cluster's version to FORMAT, which an outdated build reads first. Durable on
    /// return.
    pub(super) fn mark_version(&self, version: u16) -> io::Result<()> {
        let path = self.root.join("FORMAT");
        // Never lower the recorded version, even though the state may lag behind it after a crash.
        let text = fs::read_to_string(&path)?;
        if marked_version(&text) >= version {
            return Ok(());
        }
        self.write_durably(&path, format_text(version).as_bytes())
    }

    pub(super) fn write_durably(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let temporary = path.with_extension("tmp");
        let mut file = File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        step!(FormatTemporary);
        fs::rename(&temporary, path)?;
        step!(FormatRenamed);
        sync_directory(&self.root)?;
        step!(FormatWritten);
        Ok(())
    }

    /// Syncs the directory, making its entries durable.
    pub(super) fn sync(&self) -> Result<(), StartError> {
        self.check(sync_directory(&self.root), "sync it")
    }

    /// Adds the directory's path and the attempted action to an error.
    pub(super) fn check<T, E: std::error::Error + 'static>(
        &self,
        result: Result<T, E>,
        doing: &str,
    ) -> Result<T, StartError> {
        result
            .map_err(|error| self.error(format!("could not {doing}: {}", describe_failure(&error))))
    }

    /// Classifies a failure to read or rewrite the node's data.
    pub(super) fn unreadable(&self, error: StoreError) -> OpenError {
        let reason = describe_failure(&error);
        if is_full(&error) || matches!(error, StoreError::NewerLog { .. }) {
            return self.error(reason).into();
        }
        if is_restriction(&error) {
            let advice = "correct the process's permissions or limits, and restart the node";
            return self.error(format!("{reason}; {advice}")).into();
        }
        OpenError::Corrupt(reason)
    }

    /// Builds an error that includes the directory's path.
    pub(crate) fn error(&self, reason: String) -> StartError {
        StartError::DataDirectory { path: self.root.display().to_string(), reason }
    }
}

/// Returns the content of `FORMAT` for a cluster of this version.
fn format_text(version: u16) -> String {
    format!("{TITLE}\nformat {FORMAT}\ncluster version {version}\n")
}

/// Returns the cluster version recorded in a FORMAT file.
fn marked_version(text: &str) -> u16 {
    let recorded = text.lines().nth(2).and_then(|line| line.strip_prefix("cluster version "));
    recorded.and_then(|number| number.parse().ok()).unwrap_or(FIRST_VERSION)
}

/// Syncs a directory, making its entries durable.
pub(super) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
