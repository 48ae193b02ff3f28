//! Runs the program without the gateway. This test also makes `cargo test` build the program, which the gateway's
//! tests start.

use std::process::Command;

#[test]
fn help_names_the_command_that_users_type() {
    let output =
        Command::new(env!("CARGO_BIN_EXE_peat-gateway-bench")).arg("--help").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("Usage: peat-gateway bench "),
        "{output:?}"
    );
}
