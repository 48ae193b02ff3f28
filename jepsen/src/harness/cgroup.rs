//! Control groups (cgroup v1) that starve a node of CPU, memory or disk I/O, or freeze it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Set only inside the namespaces, to the PID of the outer harness process.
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

    /// Moves a process into one controller's group, and sets a limit on the group.
    ///
    /// # Errors
    /// The controller is unavailable, or rejects the limit.
    pub fn limit(&self, pid: u32, controller: &str, file: &str, value: &str) -> Result<()> {
        let path = self.path(controller);
        fs::create_dir_all(&path).with_context(|| format!("create {}", path.display()))?;
        self.set(controller, file, value)?;
        fs::write(path.join("cgroup.procs"), pid.to_string())
            .with_context(|| format!("move process {pid} into {}", path.display()))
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

    /// Resumes the group's frozen processes.
    ///
    /// # Errors
    /// The group was never frozen.
    pub fn thaw(&self) -> Result<()> {
        self.set(FREEZER, FREEZER_STATE, "THAWED")
    }
}

/// Whether a cgroup v1 controller is available.
#[must_use]
pub fn has(controller: &str) -> bool {
    Path::new(ROOT).join(controller).join("cgroup.procs").exists()
}

/// Removes groups left behind by finished runs.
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

/// Removes the groups of this process's run after it has finished.
pub fn sweep_own() {
    for controller in CONTROLLERS {
        let name = format!("{PREFIX}{}", std::process::id());
        remove(&Path::new(ROOT).join(controller).join(name));
    }
}

/// Removes a group and its children. A cgroup is removed like an empty directory, despite the files in it.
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

/// Returns the PID of the process outside the namespaces. A run's groups are named after it.
fn owner() -> String {
    std::env::var(OWNER_VARIABLE).unwrap_or_else(|_| std::process::id().to_string())
}
