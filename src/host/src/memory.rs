//! Finds out how much memory the process may use.

use std::path::{Path, PathBuf};

use crate::environment::Environment;

/// The memory that is available to the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryLimit {
    /// The lowest limit of the process's cgroup and its ancestors, in bytes.
    Cgroup(u64),
    /// No cgroup limit is below the machine's physical memory, which is this many bytes.
    Physical(u64),
    /// The system has no readable `/proc/meminfo`, so it probably isn't Linux.
    Unknown,
}

impl MemoryLimit {
    /// Reads the limit from `/proc` and the cgroup file systems, versions 1 and 2. Unreadable files are ignored.
    pub fn read(environment: &dyn Environment) -> Self {
        let read = |path: &Path| environment.read_file(path).unwrap_or_default();
        Self::from_files(&read)
    }

    fn from_files(read: &dyn Fn(&Path) -> String) -> Self {
        let physical_kib = field(&read(Path::new("/proc/meminfo")), "MemTotal:");
        let Some(physical) = physical_kib.map(|kib| kib.saturating_mul(1024)) else {
            return Self::Unknown;
        };
        let cgroups = read(Path::new("/proc/self/cgroup"));
        let mut lowest = physical;
        for directory in read(Path::new("/proc/self/mountinfo"))
            .lines()
            .filter_map(|mount| directories(mount, &cgroups))
            .flatten()
        {
            let number = |file: &str| read(&directory.join(file)).trim().parse().ok();
            // In version 1, this includes ancestors that aren't visible in a container.
            let inherited =
                field(&read(&directory.join("memory.stat")), "hierarchical_memory_limit");
            let limits = ["memory.max", "memory.high", "memory.limit_in_bytes"].map(number);
            lowest = limits.into_iter().chain([inherited]).flatten().fold(lowest, u64::min);
        }
        if lowest < physical { Self::Cgroup(lowest) } else { Self::Physical(physical) }
    }
}

/// Returns the directories of the process's cgroup and its ancestors, if a line of `/proc/self/mountinfo`
/// describes a hierarchy that can limit memory. `cgroups` is the content of `/proc/self/cgroup`.
fn directories(mount: &str, cgroups: &str) -> Option<Vec<PathBuf>> {
    let (paths, file_system) = mount.split_once(" - ")?;
    let mut paths = paths.split(' ').skip(3);
    let root = paths.next()?;
    let mount_point = Path::new(paths.next()?);
    let controller = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => "",
        ["cgroup", _, options] if options.split(',').any(|option| option == "memory") => "memory",
        _ => return None,
    };
    let cgroup = cgroups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then_some(Path::new(path))
    })?;
    // A container's mount may start at the container's own cgroup.
    let relative = cgroup.strip_prefix(root).unwrap_or_else(|_| Path::new(""));
    Some(relative.ancestors().map(|path| mount_point.join(path)).collect())
}

/// Returns the number that follows `name` at the start of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 23 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const V1_IN_CONTAINER: &str = "39 36 0:35 /docker/a /cg/cpu ro - cgroup cgroup rw,cpu\n\
                                   40 36 0:36 /docker/a /cg/memory ro - cgroup cgroup rw,memory";
    const V1_UNLIMITED: &str = "9223372036854771712\n";

    fn limit(mounts: &str, cgroups: &str, files: &[(&str, &str)]) -> MemoryLimit {
        let process = [
            ("/proc/meminfo", "MemTotal:       8 kB\nMemFree:        1 kB\n"),
            ("/proc/self/mountinfo", mounts),
            ("/proc/self/cgroup", cgroups),
        ];
        MemoryLimit::from_files(&|path| {
            let file = process.iter().chain(files).find(|(name, _)| Path::new(name) == path);
            file.map(|(_, text)| (*text).to_owned()).unwrap_or_default()
        })
    }

    #[test]
    fn lowest_limit_of_nested_cgroups_applies() {
        let nested = [
            ("/cg/pods/a/memory.max", "max\n"),
            ("/cg/pods/memory.max", "2000\n"),
            ("/cg/memory.max", "3000\n"),
            ("/cg/other/memory.max", "1\n"),
        ];
        assert_eq!(limit(V2, "0::/pods/a\n", &nested), MemoryLimit::Cgroup(2000));
        assert_eq!(limit(V2, "0::/\n", &nested), MemoryLimit::Cgroup(3000));
        assert_eq!(limit(V2, "0::/\n", &[("/cg/memory.high", "900\n")]), MemoryLimit::Cgroup(900));
    }

    #[test]
    fn version_1_limit_is_found_in_a_container() {
        let cgroups = "5:cpu:/other\n4:memory:/docker/a\n0::/\n";
        let own = [("/cg/memory/memory.limit_in_bytes", "2000\n")];
        assert_eq!(limit(V1_IN_CONTAINER, cgroups, &own), MemoryLimit::Cgroup(2000));
        let inherited = [
            ("/cg/memory/memory.limit_in_bytes", V1_UNLIMITED),
            ("/cg/memory/memory.stat", "cache 1\nhierarchical_memory_limit 3000\n"),
        ];
        assert_eq!(limit(V1_IN_CONTAINER, cgroups, &inherited), MemoryLimit::Cgroup(3000));
    }

    #[test]
    fn physical_memory_applies_without_a_lower_limit() {
        let unlimited = [("/cg/memory/memory.limit_in_bytes", V1_UNLIMITED)];
        let physical = MemoryLimit::Physical(8192);
        assert_eq!(limit(V1_IN_CONTAINER, "4:memory:/docker/a\n", &unlimited), physical);
        assert_eq!(limit("", "", &[]), physical);
        assert_eq!(MemoryLimit::from_files(&|_| String::new()), MemoryLimit::Unknown);
    }
}
