//! The scripts behind the README's test command.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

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
        for file in
            [".cargo/cc", ".cargo/unity-c++", ".ci/cargo", ".ci/setup", "rust-toolchain.toml"]
        {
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
        cargo
            .args(["run", "--offline"])
            .env_remove("CARGO_TARGET_DIR")
            .env("BUILD_ROCKSDB", "source");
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

    // A script that compiles nothing, such as `./task server`, leaves the other clone's build alone.
    let mut setup = Command::new("sh");
    setup.args(["-c", ". .ci/setup"]).current_dir(&second).env_remove("CARGO_TARGET_DIR");
    assert!(setup.env("XDG_CACHE_HOME", directory.path()).status().unwrap().success());
    assert_eq!(run(&first), ("first".into(), false));

    write_clone(&first, "edited");
    assert_eq!(run(&first), ("edited".into(), true));

    fs::remove_dir_all(&first).unwrap();
    fs::rename(&second, &first).unwrap();
    assert_eq!(run(&first), ("second".into(), true));
}

#[test]
fn the_linter_fails_on_a_warning_in_any_target_and_replaces_no_binary() {
    let directory = tempfile::tempdir().unwrap();
    let package = directory.path();
    let target = package.join("target");
    for folder in ["src", "tests"] {
        fs::create_dir(package.join(folder)).unwrap();
    }
    symlink(root().join("rust-toolchain.toml"), package.join("rust-toolchain.toml")).unwrap();
    let manifest = "[package]\nname = 'a-sample'\nedition = '2024'\n[workspace]";
    fs::write(package.join("Cargo.toml"), manifest).unwrap();
    let sources = [
        ("build.rs", "fn main() { BODY }"),
        ("src/lib.rs", "pub fn run() { BODY }"),
        ("src/main.rs", "fn main() { a_sample::run(); BODY }"),
        ("tests/it.rs", r#"#[test] fn runs() { println!(env!("CARGO_BIN_EXE_a-sample")); BODY }"#),
    ];
    let write = |file: &str, source: &str, body: &str| {
        fs::write(package.join(file), source.replace("BODY", body)).unwrap();
    };
    let run = |program: &Path, argument: &str| {
        let mut command = Command::new(program);
        command.args([argument, "--offline"]).current_dir(package);
        command.env("CARGO_TARGET_DIR", &target).output().unwrap()
    };
    let lint = || run(&root().join(".ci/lib/lint"), "--all-targets");
    for (file, source) in sources {
        write(file, source, "");
    }
    assert!(run(Path::new(env!("CARGO")), "build").status.success());
    let clean = lint();
    assert!(clean.status.success(), "{clean:?}");
    assert_ne!(fs::metadata(target.join("debug/a-sample")).unwrap().len(), 0);

    for (file, source) in sources {
        // Only Clippy objects to this.
        write(file, source, "return;");
        let output = lint();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && errors.contains("needless_return"), "{file}: {errors}");
        write(file, source, "");
    }
}

#[test]
fn every_task_is_listed_and_described() {
    let tasks = |arguments: &[&str]| {
        let output = Command::new(root().join("task")).args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let list = tasks(&[]);
    let listed: Vec<_> = list
        .lines()
        .filter_map(|line| line.strip_prefix("  ./task ")?.split(' ').next())
        .map(|task| if task == "help" { "tasks" } else { task })
        .collect();
    for task in &listed {
        assert!(!tasks(&["help", task]).is_empty(), "{task} must start with a comment");
    }
    for entry in fs::read_dir(root().join(".ci")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let is_task = name != "lib" && name != "setup";
        assert_eq!(listed.contains(&name.as_str()), is_task, "update .ci/tasks for {name}");
    }
    assert_eq!(
        Command::new(root().join("task")).arg("tset").output().unwrap().status.code(),
        Some(2)
    );
}

fn report_failures(output: &str) -> Output {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(&file, output).expect("the file is writable");
    let mut script = Command::new(root().join(".ci/lib/failures"));
    script.arg(file.path()).env("LC_ALL", "C").output().expect("the script starts")
}

#[test]
fn the_failed_tests_of_every_runner_are_named() {
    let output = r#"<testsuites name="nextest-run">
        <testcase name="a::passes" classname="gateway::it"></testcase>
        <testcase name="a::fails" classname="gateway::it">
            <failure type="test failure">panicked</failure>
test a::fails ... FAILED
</testsuites>
test b::passes ... ok
test b::fails ... FAILED
  1) tests/map.spec.ts:9:1 › draws a trail ────
 FAIL  src/time.test.ts > rounds
FAIL: test_cli (test_interfaces.Interfaces)
events: INCOMPATIBLE
"#;
    let expected = [
        "b::fails",
        "events: INCOMPATIBLE",
        "gateway::it a::fails",
        "src/time.test.ts > rounds",
        "test_cli (test_interfaces.Interfaces)",
        "tests/map.spec.ts:9:1 › draws a trail",
    ];
    assert_eq!(
        String::from_utf8(report_failures(output).stdout).unwrap(),
        expected.map(|name| format!("FAILED: {name}\n")).concat()
    );
}

#[test]
fn a_failed_browser_test_is_reported_with_its_error_and_its_line() {
    let output = r#"  1) tests/map.spec.ts:9:1 › draws a trail

    Error: expect(page).toHaveURL(expected) failed

    Expected pattern: /map$/
    Received string:  "/_/"
    Timeout: 60000ms

       9 |   await user.click('Map');
    > 10 |   await expect(page).toHaveURL(/map$/);
"#;
    let expected = r#"  1) tests/map.spec.ts:9:1 › draws a trail
    Error: expect(page).toHaveURL(expected) failed
    Expected pattern: /map$/
    Received string:  "/_/"
    > 10 |   await expect(page).toHaveURL(/map$/);
"#;
    assert_eq!(String::from_utf8(report_failures(output).stderr).unwrap(), expected);
}

#[test]
fn the_default_run_has_a_test_of_every_guarantee() {
    let read = |path| fs::read_to_string(root().join(path)).unwrap();
    let settings = read(".config/nextest.toml");
    let guarantees = read("docs/guarantees.md");
    let filter = settings.split(r#"""""#).nth(1).unwrap();
    let long: Vec<&str> =
        filter.split("test(").skip(1).filter_map(|rest| rest.split(')').next()).collect();
    // A module or a pattern could match a test without this check noticing.
    let is_name =
        |name: &&str| name.chars().all(|letter| letter == '_' || letter.is_alphanumeric());
    assert!(!long.is_empty() && long.iter().all(is_name), "{long:?}");
    for tests in guarantees.split("\n- Test").skip(1).filter_map(|rest| rest.split("\n\n").next()) {
        let mut names = tests.split('`').skip(1).step_by(2);
        assert!(
            names.any(|name| !long.iter().any(|part| name.contains(part))),
            "only --long runs{tests}"
        );
    }
}
