//! The scripts behind the README's test command.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use crate::support::root;

/// Returns whether `.ci/lib/verdict` passes a run with this output, and its last line.
fn verdict(output: &str, ci: &str) -> (bool, String) {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(&file, output).expect("the file is writable");
    let run = Command::new(root().join(".ci/lib/verdict")).arg(file.path()).env("CI", ci).output();
    let run = run.expect("the script runs");
    let printed = String::from_utf8_lossy(&run.stdout);
    (run.status.success(), printed.lines().last().expect("a verdict").to_owned())
}

#[test]
fn a_run_with_skipped_parts_never_claims_that_all_tests_passed() {
    assert_eq!(verdict("ok\n", "true"), (true, "ALL TESTS PASSED".into()));
    let optional = "<out>NOT RUN on this machine: the comparison with Porcupine (no Go)</out>\n";
    let both = format!("{optional}NOT RUN: power cuts\n");
    for (output, ci, passes, start) in [
        (optional, "true", true, "INCOMPLETE"),
        (&both, "", true, "INCOMPLETE"),
        (&both, "true", false, "FAILED"),
    ] {
        let (passed, last) = verdict(output, ci);
        assert!(passed == passes && last.starts_with(start), "CI={ci}: {passed}, {last}");
    }
}

fn modified(path: &Path) -> SystemTime {
    fs::metadata(path).and_then(|metadata| metadata.modified()).expect("the file exists")
}

#[test]
fn clones_share_a_build_without_changes_to_their_files() {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("target");
    let run = |clone: &str, source: &str, function: &str| {
        let clone = directory.path().join(clone);
        fs::create_dir(&clone).unwrap();
        fs::write(clone.join("lib.rs"), source).unwrap();
        let written = modified(&clone.join("lib.rs"));
        let status = Command::new("sh")
            .args(["-euc", r#"git init -q; git add .; . "$0"; "$1""#])
            .arg(root().join(".ci/sources"))
            .arg(function)
            .current_dir(&clone)
            .env("CARGO_TARGET_DIR", &target)
            .status();
        assert!(status.unwrap().success());
        assert_eq!(modified(&clone.join("lib.rs")), written);
        written
    };
    let fingerprint = target.join("debug/.fingerprint/peat-gateway-1");
    fs::create_dir_all(fingerprint.parent().unwrap()).unwrap();
    let an_hour_ago = SystemTime::now() - Duration::from_secs(3600);
    File::create(&fingerprint).unwrap().set_modified(an_hour_ago).unwrap();
    run("first", "a", "note_sources");

    let written = run("same", "a", "know_sources");
    assert!(modified(&fingerprint) >= written, "the same sources need no new build");
    run("other", "b", "know_sources");
    assert!(!fingerprint.exists(), "other sources must be compiled");
}
