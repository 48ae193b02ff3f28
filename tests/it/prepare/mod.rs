//! `prepare`, and the guides that use it.

mod certificates;
mod directories;
mod guide;
#[cfg(all(feature = "s3", feature = "vault"))]
mod recovery_file;
mod runbooks;
mod site;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::support::cli::{CommandOutput, finish, text};
use crate::support::cluster::command;

/// An operator's working directory, which also has the saved contexts.
struct Workstation(TempDir);

impl Workstation {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Returns the binary's command for a line whose arguments are separated by spaces.
    fn command(&self, line: &str) -> Command {
        let mut command = command();
        command.args(line.split_whitespace()).current_dir(self.0.path());
        command.env("XDG_CONFIG_HOME", self.path("config"));
        command
    }

    #[track_caller]
    fn prepare(&self, options: &str) -> CommandOutput {
        let output = finish(self.command(&format!("prepare {options}")));
        assert_eq!(output.code, 0, "{options}: {output:?}");
        output
    }

    /// Checks that `prepare` fails for a reason, and changes no file.
    #[track_caller]
    fn rejects(&self, options: &str, code: i32, reason: &str) {
        let before = self.files();
        let error = finish(self.command(&format!("prepare {options}"))).failed(code);
        assert!(error.contains(reason), "{options}: {error}");
        assert!(self.files() == before, "{options} changed files");
    }

    #[track_caller]
    fn shell(&self, script: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-euc", script]).current_dir(self.0.path());
        let output = finish(shell);
        assert_eq!(output.code, 0, "{script}: {output:?}");
        output.stdout
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    fn config(&self, node: &str) -> toml::Table {
        self.read(&format!("{node}/config.toml")).parse().expect("TOML")
    }

    /// Returns every directory and file, with its content.
    fn files(&self) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
        let list = self.shell("find . -mindepth 1");
        let paths = list.lines().map(|name| self.path(name));
        paths.map(|path| (path.clone(), fs::read(path).ok())).collect()
    }

    /// Checks that the gateway accepts a node's files, without a warning about its certificates.
    #[track_caller]
    fn check_node(&self, node: &str) {
        let config = self.read(&format!("{node}/config.toml"));
        let config = config.replace("/etc/peat-gateway", text(&self.path(node)));
        let file = tempfile::NamedTempFile::new().expect("a file");
        fs::write(&file, config.replace("/var/lib", text(self.0.path())))
            .expect("the file is written");
        let file: &Path = file.path();
        let output = finish(self.command(&format!("config check --config {}", text(file))));
        assert!(output.code == 0 && !output.stderr.contains("WARN"), "{node}: {output:?}");
    }
}
