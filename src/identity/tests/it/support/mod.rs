//! Test identity providers implemented with external tools.

#![allow(dead_code, reason = "the gateway's tests share these files, and each user needs a part")]

pub(crate) mod ca;
pub(crate) mod saml_provider;

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;
use std::time::UNIX_EPOCH;

pub(crate) const MINUTE_MS: u64 = 60_000;
pub(crate) const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

pub(crate) fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().expect("it is after 1970").as_secs() * 1000
}

/// A temporary directory in which programs run.
pub(crate) struct WorkDir(tempfile::TempDir);

impl WorkDir {
    /// Prints NOT RUN and returns `None` if one of the programs isn't installed.
    pub(crate) fn with(programs: &[&str]) -> Option<Self> {
        for program in programs {
            if Command::new(program).arg("version").output().is_err() {
                writeln!(std::io::stderr(), "NOT RUN on this machine: a credential test ({program}: run tests/servers/install)").ok();
                return None;
            }
        }
        Some(Self(tempfile::tempdir().expect("a temporary directory")))
    }

    /// Runs a command whose arguments contain no spaces, and returns its output.
    pub(crate) fn run(&self, line: &str) -> Vec<u8> {
        let words: Vec<_> = line.split_whitespace().collect();
        let output = Command::new(words[0])
            .args(&words[1..])
            .current_dir(&self.0)
            .output()
            .expect("the program starts");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    pub(crate) fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(file), content).expect("the file can be written");
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).expect("the file was written")
    }
}

#[track_caller]
pub(crate) fn assert_error_contains<T>(result: Result<T, impl std::fmt::Debug>, words: &str) {
    let error = format!("{:?}", result.err());
    assert!(error.contains(words), "expected an error with {words:?}, got {error}");
}
