//! Runs the liveness mode end to end, with every lasting fault.

use std::io::Write;
use std::process::Command;

#[test]
fn lasting_faults_stop_neither_writes_nor_deliveries() {
    if !rustix::process::geteuid().is_root() {
        let reason = "NOT RUN on this machine: the chaos suite's liveness mode (it needs root)";
        writeln!(std::io::stderr(), "{reason}").ok();
        return;
    }
    let root = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_pg-jepsen"));
    let output = command.args(["liveness", "--out"]).arg(root.path()).output().expect("it starts");
    assert!(
        output.status.success(),
        "{}{}the files of these runs are in {}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
        root.keep().display()
    );
}
