//! Runs the suite end to end, as a user would: starts a cluster, injects the most severe faults, and checks
//! the verdict.

#![expect(clippy::print_stdout, reason = "tests print their results, or why they were skipped")]

use std::io::Write;
use std::path::Path;
use std::process::Command;

use peat_gateway_jepsen::check::Verdict;
use peat_gateway_jepsen::report::Results;

#[test]
fn smoke_run_installs_every_fault_and_finds_no_violation() {
    if !rustix::process::geteuid().is_root() {
        writeln!(
            std::io::stderr(),
            "NOT RUN on this machine: the chaos suite's smoke run (it needs root)"
        )
        .ok();
        return;
    }
    let program = Path::new(env!("CARGO_BIN_EXE_pg-jepsen"));
    let gateway = program.with_file_name("peat-gateway");
    assert!(gateway.exists(), "build the whole workspace: {} is missing", gateway.display());
    let root = tempfile::tempdir().expect("a directory");
    let out = root.path().display().to_string();
    let output = Command::new(program).args(["smoke", "--out", &out]).output().expect("it starts");
    let output_text = String::from_utf8_lossy(&output.stdout).into_owned();
    println!("{output_text}{}", String::from_utf8_lossy(&output.stderr));
    let results = root.path().join("smoke-1/results.json");
    if output.status.code() != Some(0) {
        // The run's files are kept, so that the failure can be examined.
        println!("the files of this run are in {}", root.keep().display());
    }
    assert_eq!(output.status.code(), Some(0), "{output_text}");
    let results: Results =
        serde_json::from_slice(&std::fs::read(results).expect("results")).expect("JSON");
    assert_eq!(results.verdict, Verdict::True);
    let has_run = |checker: &str| results.findings.iter().any(|found| found.checker == checker);
    assert!(has_run("watch") && has_run("journal"), "{output_text}");
    if !has_run("porcupine") {
        let errors = String::from_utf8_lossy(&output.stderr);
        let reason = errors.lines().find(|line| line.contains("the comparison with Porcupine"));
        writeln!(std::io::stderr(), "{}", reason.expect("the run reports why it omits Porcupine"))
            .ok();
    }
    assert!(results.figures.faults.iter().all(|fault| fault.outcome == "installed"));
    if cfg!(feature = "full") {
        let faults = results.figures.faults.iter();
        assert_eq!(faults.filter(|fault| fault.class == "destination-rollback").count(), 2);
    } else {
        writeln!(
            std::io::stderr(),
            "NOT RUN: rollbacks of Redis and Postgres (they need the feature `full`)"
        )
        .ok();
    }
}
