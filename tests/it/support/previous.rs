//! The last release, built from this repository's history.

use std::path::PathBuf;
use std::process::Command;

/// The exit code of `.ci/previous --cached` if the binary is missing.
const NOT_BUILT: i32 = 3;

/// Returns the commit specified in `tests/fixtures/compat/previous`.
pub fn commit() -> String {
    let pinned = super::root().join("tests/fixtures/compat/previous");
    std::fs::read_to_string(pinned).expect("the pinned commit").trim().to_owned()
}

/// Returns the previous build's binary, or what to run to get it. Building it would stall a test for minutes.
pub fn binary() -> Result<PathBuf, String> {
    let output = Command::new(super::root().join(".ci/previous")).arg("--cached").output();
    let output = output.expect(".ci/previous runs");
    match output.status.code() {
        Some(0) => Ok(String::from_utf8(output.stdout).expect("a path").trim().into()),
        Some(NOT_BUILT) => Err(format!("commit {} isn't built: run .ci/previous", commit())),
        _ => panic!(".ci/previous failed: {output:?}"),
    }
}
