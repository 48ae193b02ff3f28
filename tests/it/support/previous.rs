//! The build from before the last change to a storage or wire format, taken from this repository's history.

use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The exit code of `.ci/previous` in a clone that lacks the commit.
const NO_HISTORY: i32 = 3;

/// Returns the commit specified in `tests/fixtures/compat/previous`.
pub fn commit() -> String {
    let pinned = super::root().join("tests/fixtures/compat/previous");
    std::fs::read_to_string(pinned).expect("the pinned commit").trim().to_owned()
}

/// Returns the previous build's binary, building it if it isn't cached, or the reason why it is unavailable.
///
/// # Panics
/// Panics if the commit is present but fails to build.
pub fn binary() -> Result<PathBuf, String> {
    // The test's binary is in `<target>/debug/deps`, beside the compiled libraries that both builds share.
    let own = std::env::current_exe().expect("the test's own path");
    let target = own.ancestors().nth(3).expect("a target directory").to_owned();
    println!("the previous build: commit {}; compiling it takes minutes, once", commit());
    let output = Command::new(super::root().join(".ci/previous"))
        .env("CARGO_TARGET_DIR", target)
        .stderr(Stdio::inherit())
        .output()
        .expect(".ci/previous runs");
    match output.status.code() {
        Some(0) => {
            let text = String::from_utf8(output.stdout).expect("a path");
            Ok(PathBuf::from(text.lines().last().expect("a path").trim()))
        }
        Some(NO_HISTORY) => {
            Err(format!("commit {} is not in this clone: git fetch --unshallow", commit()))
        }
        _ => panic!(".ci/previous failed: {}", output.status),
    }
}
