//! Control groups (version 1) that starve a node of processor, memory or disk, or freeze it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Set inside the namespaces only, to the id of the harness's process outside.
pub(super) const OWNER_VARIABLE: &str = "PG_JEPSEN_INSIDE";
const ROOT: &str = "/sys/fs/cgroup";
const PREFIX: &str = "pg-jepsen-";
/// Controllers that we use.
const CONTROLLERS: [&str; 4] = ["cpu", "memory", "blkio", FREEZER];
/// The controller that stops all threads of a group between two instructions.
const FREEZER: &str = "freezer";
/// The file through which a group is frozen and thawed.
const FREEZER_STATE: &str = "freezer.state";

/// The group of one node.
#[derive(Clone, Debug)]
pub struct Group {
    name: String,
}

impl Group {
    /// Names a node's group, which is created on first use.
    #[must_use]
    pub fn of(node: &str) -> Self {
        Self { name: format!("{PREFIX}{}/{node}", owner()) }
    }

    fn path(&self, controller: &str) -> PathBuf {
        Path::new(ROOT).join(controller).join(&self.name)
    }

    /// Puts a process into the group of one controller, and sets a limit of it.
    ///
    /// # Errors
    /// The controller isn't there, or refuses.
    pub fn limit(&self, pid: u32, controller: &str, file: &str, value: &str) -> Result<()> {
        let path = self.path(controller);
        fs::create_dir_all(&path).with_context(|| format!("make {}", path.display()))?;
        self.set(controller, file, value)?;
        fs::write(path.join("cgroup.procs"), pid.to_string())
            .with_context(|| format!("put process {pid} into {}", path.display()))
    }

    /// Changes a limit.
    ///
    /// # Errors
    /// See [`Self::limit`].
    pub fn set(&self, controller: &str, file: &str, value: &str) -> Result<()> {
        let path = self.path(controller).join(file);
        fs::write(&path, value).with_context(|| format!("write {value} to {}", path.display()))
    }
}

impl Group {
    /// Freezes a process; not even SIGKILL reaches it until [`Self::thaw`].
    ///
    /// # Errors
    /// See [`Self::limit`].
    pub fn freeze(&self, pid: u32) -> Result<()> {
        self.limit(pid, FREEZER, FREEZER_STATE, "FROZEN")
    }

    /// Lets the group's frozen processes run again.
    ///
    /// # Errors
    /// Nothing was ever frozen.
    pub fn thaw(&self) -> Result<()> {
        self.set(FREEZER, FREEZER_STATE, "THAWED")
    }
}

/// Whether a controller of version 1 is there.
#[must_use]
pub fn has(controller: &str) -> bool {
    Path::new(ROOT).join(controller).join("cgroup.procs").exists()
}

/// Removes groups of runs that are over.
pub fn sweep() {
    for controller in CONTROLLERS {
        for entry in fs::read_dir(Path::new(ROOT).join(controller)).into_iter().flatten().flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(owner) = name.strip_prefix(PREFIX) else { continue };
            if !Path::new("/proc").join(owner).exists() {
                remove(&entry.path());
            }
        }
    }
}

/// Removes the groups of this process's run, which is over.
pub fn sweep_own() {
    for controller in CONTROLLERS {
        let name = format!("{PREFIX}{}", std::process::id());
        remove(&Path::new(ROOT).join(controller).join(name));
    }
}

/// A group is removed as an empty directory, whatever files it shows.
fn remove(group: &Path) {
    for child in fs::read_dir(group).into_iter().flatten().flatten() {
        if child.path().is_dir() {
            remove(&child.path());
        }
    }
    // Processes that were just killed may still be in the group; the next run sweeps again.
    for _ in 0..20 {
        if !group.exists() || fs::remove_dir(group).is_ok() {
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

/// Returns the id of the process outside the namespaces, after which a run's groups are named.
fn owner() -> String {
    std::env::var(OWNER_VARIABLE).unwrap_or_else(|_| std::process::id().to_string())
}
