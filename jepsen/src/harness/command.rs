//! Runs system commands to completion.

use std::io::Write;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

/// Runs a program, and returns its stdout if it succeeds.
///
/// # Errors
/// The program can't be started or fails; the error contains its stderr.
pub fn run(program: &str, arguments: &[&str]) -> Result<String> {
    feed(program, arguments, "")
}

/// Runs a program to completion with `input` on stdin, and returns its stdout.
///
/// # Errors
/// See [`run`].
pub fn feed(program: &str, arguments: &[&str], input: &str) -> Result<String> {
    let called = || format!("{program} {}", arguments.join(" "));
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("start {}", called()))?;
    if let Some(mut stdin) = child.stdin.take() {
        // If the program stops reading early, its exit status reports the failure below.
        stdin.write_all(input.as_bytes()).ok();
    }
    let output = child.wait_with_output().with_context(called)?;
    if !output.status.success() {
        bail!("{}: {}", called(), String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Whether the program is on the `PATH`.
#[must_use]
pub fn exists(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}
