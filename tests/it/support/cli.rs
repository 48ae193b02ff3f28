//! Runs the binary's client commands, and captures their output and exit codes.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

use super::cluster::{ADMIN_TOKEN, command};

/// The result of a finished command.
#[derive(Debug)]
pub struct CommandOutput {
    /// The command's exit code.
    pub code: i32,
    /// The command's output.
    pub stdout: String,
    /// The command's errors and progress messages.
    pub stderr: String,
}

impl CommandOutput {
    /// Asserts that the command succeeded, and parses its output as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        assert_eq!(self.code, 0, "{self:?}");
        serde_json::from_str(&self.stdout).unwrap_or_else(|_| panic!("not JSON: {self:?}"))
    }

    /// Asserts the exit code, and returns stderr.
    #[track_caller]
    pub fn failed(self, code: i32) -> String {
        assert_eq!(self.code, code, "{self:?}");
        self.stderr
    }
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        Self {
            code: output.status.code().unwrap_or(-1),
            stdout: text(output.stdout),
            stderr: text(output.stderr),
        }
    }
}

/// Runs the binary with these arguments and the admin token, and waits for it to exit.
pub fn run(arguments: &[&str]) -> CommandOutput {
    let mut command = command();
    command.args(arguments).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
    finish(command)
}

/// Runs a command to completion.
pub fn finish(mut command: Command) -> CommandOutput {
    command.output().expect("the command runs").into()
}

/// Converts a path to a command-line argument.
pub fn text(path: &Path) -> &str {
    path.to_str().expect("test paths are UTF-8")
}
