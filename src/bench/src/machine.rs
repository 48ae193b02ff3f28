//! Reads machine and process information from the kernel.

use std::process::Command;

use serde::Serialize;

/// Clock ticks per second in `/proc`. The value is the same on every Linux in practical use.
const TICKS_PER_SECOND: f64 = 100.0;

/// Returns the CPU seconds that a process has used; 0 if it no longer exists.
pub(super) fn cpu_seconds(pid: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // The process name may contain anything, so the fields are counted from its closing parenthesis.
    let Some((_, fields)) = stat.rsplit_once(')') else { return 0.0 };
    let ticks = |index: usize| -> f64 {
        fields.split_whitespace().nth(index).and_then(|field| field.parse().ok()).unwrap_or(0.0)
    };
    (ticks(11) + ticks(12)) / TICKS_PER_SECOND
}

/// Returns a process's resident memory in MiB; `None` if it no longer exists.
pub(super) fn resident_mib(pid: u32) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: f64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib / 1024.0)
}

/// The machine that a run used, recorded with the results.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct Machine {
    processors: usize,
    processor: String,
    memory_gib: f64,
    kernel: String,
}

impl Machine {
    /// Describes the machine that this process runs on.
    pub(super) fn this() -> Self {
        let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
        let value = |text: &str, name: &str| -> String {
            let line = text.lines().find(|line| line.starts_with(name)).unwrap_or_default();
            line.split_once(':').map(|(_, value)| value.trim().to_owned()).unwrap_or_default()
        };
        let memory = value(&read("/proc/meminfo"), "MemTotal");
        let kib: f64 =
            memory.split_whitespace().next().and_then(|text| text.parse().ok()).unwrap_or(0.0);
        Self {
            processors: std::thread::available_parallelism().map_or(0, usize::from),
            processor: value(&read("/proc/cpuinfo"), "model name"),
            memory_gib: (kib / 1024.0 / 1024.0 * 10.0).round() / 10.0,
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
        }
    }

    /// Returns a one-line, human-readable description.
    pub(super) fn describe(&self) -> String {
        let Self { processors, processor, memory_gib, kernel } = self;
        format!("{processors} × {processor}, {memory_gib} GiB, Linux {kernel}")
    }
}

/// Returns a program's version: the first word of `--version` that starts with a digit and contains a dot.
pub(super) fn version(program: &std::path::Path) -> Option<String> {
    let output = Command::new(program).arg("--version").output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    text.split_whitespace()
        .map(|word| word.trim_start_matches('v'))
        .find(|word| word.starts_with(|c: char| c.is_ascii_digit()) && word.contains('.'))
        .map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_and_cpu_time_of_this_process_are_readable() {
        assert!(resident_mib(std::process::id()).expect("it runs") > 1.0);
        assert!(cpu_seconds(std::process::id()) >= 0.0);
        assert!(resident_mib(u32::MAX).is_none());
    }
}
