//! The scripts behind the README's test command.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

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

/// Writes a program that prints `text`. Only the module with the text is written again.
fn write_clone(clone: &Path, text: &str) {
    if !clone.exists() {
        for directory in [".cargo", ".ci", "src"] {
            fs::create_dir_all(clone.join(directory)).expect("a directory");
        }
        for file in [".cargo/unity-c++", ".ci/cargo", ".ci/setup", "rust-toolchain.toml"] {
            symlink(root().join(file), clone.join(file)).expect("a link");
        }
        let manifest = "[package]\nname = 'peat-gateway-sample'\nedition = '2024'\n[workspace]";
        fs::write(clone.join("Cargo.toml"), manifest).expect("the manifest");
        fs::write(clone.join("src/main.rs"), "mod part; use part::main;").expect("the program");
    }
    let part = format!("pub fn main() {{ print!({text:?}) }}");
    fs::write(clone.join("src/part.rs"), part).expect("the module");
}

#[test]
fn clones_that_share_a_target_directory_always_run_their_own_current_code() {
    let directory = tempfile::tempdir().unwrap();
    let [first, second] = ["first", "second"].map(|name| directory.path().join(name));
    // Returns what the program printed, and whether it was compiled.
    let run = |clone: &Path| {
        let mut cargo = Command::new(clone.join(".ci/cargo"));
        cargo.args(["run", "--offline"]).env_remove("CARGO_TARGET_DIR");
        let output = cargo.env("XDG_CACHE_HOME", directory.path()).output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{log}");
        (String::from_utf8(output.stdout).unwrap(), log.contains("Compiling"))
    };
    // Both clones are older than every build, and neither is a Git repository.
    write_clone(&first, "first");
    write_clone(&second, "second");
    assert_eq!(run(&first), ("first".into(), true));
    assert_eq!(run(&second), ("second".into(), true));
    assert_eq!(run(&first), ("first".into(), true));
    assert_eq!(run(&first), ("first".into(), false));

    write_clone(&first, "edited");
    assert_eq!(run(&first), ("edited".into(), true));

    fs::remove_dir_all(&first).unwrap();
    fs::rename(&second, &first).unwrap();
    assert_eq!(run(&first), ("second".into(), true));
}

#[test]
fn every_task_is_listed_and_described() {
    let tasks = |arguments: &[&str]| {
        let output = Command::new(root().join(".ci/tasks")).args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let list = tasks(&[]);
    let listed: Vec<_> =
        list.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
    for task in &listed {
        assert!(!tasks(&[task]).is_empty(), "{task} must start with a comment");
    }
    for entry in fs::read_dir(root().join(".ci")).unwrap() {
        let path = format!(".ci/{}", entry.unwrap().file_name().display());
        let is_task = path != ".ci/lib" && path != ".ci/setup";
        assert_eq!(listed.contains(&path.as_str()), is_task, "update .ci/tasks for {path}");
    }
}
