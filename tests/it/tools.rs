//! How `dev` and `bench` locate their binaries, and how those locate the gateway.

use std::path::Path;
use std::process::{Command, Output};

use crate::support::cluster::command;

fn output_text(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned()
}

#[test]
fn help_version_and_usage_errors_come_from_the_tools() {
    for (line, code, expected) in [
        ("dev --help", 0, "Usage: peat-gateway dev [OPTIONS]"),
        ("help dev", 0, "--no-mesh"),
        ("dev -V", 0, env!("CARGO_PKG_VERSION")),
        ("dev --nodes 0", 2, "invalid value '0' for '--nodes"),
        ("bench -h", 0, "Measure this gateway"),
        ("help bench", 0, "--rounds"),
        ("bench --round-trips", 2, "Usage: peat-gateway bench"),
    ] {
        let output = command().args(line.split(' ')).output().expect("the gateway runs");
        assert_eq!(output.status.code(), Some(code), "{line}: {}", output_text(&output));
        assert!(output_text(&output).contains(expected), "{line}: {}", output_text(&output));
    }
}

#[test]
fn a_gateway_without_adjacent_tools_searches_the_path_or_explains_how_to_build_them() {
    let built = Path::new(env!("CARGO_BIN_EXE_peat-gateway"));
    let tools = built.parent().expect("a folder");
    // A hard link needs the same file system, and a symbolic link would lead back to the tools.
    let apart = tempfile::tempdir_in(tools).expect("a directory");
    let gateway = apart.path().join("gateway-copy");
    std::fs::hard_link(built, &gateway).expect("a link");
    let run = |arguments: &[&str], path: &Path| {
        Command::new(&gateway).args(arguments).env("PATH", path).output().expect("the gateway runs")
    };
    for tool in ["dev", "bench"] {
        let missing = run(&[tool, "--help"], apart.path());
        assert_eq!(missing.status.code(), Some(1));
        for expected in [format!("peat-gateway-{tool} was not found").as_str(), "`cargo build`"] {
            assert!(output_text(&missing).contains(expected), "{}", output_text(&missing));
        }
        assert!(run(&[tool, "--help"], tools).status.success());
    }

    // A binary next to the gateway takes precedence. The shell stands in for a tool, to show what a tool receives.
    std::os::unix::fs::symlink("/bin/sh", apart.path().join("peat-gateway-bench")).expect("a link");
    let forwarded = run(&["bench", "-c", "echo \"$PPID $PEAT_TOOL_GATEWAY\"; exit 42"], tools);
    assert_eq!(forwarded.status.code(), Some(42));
    let gateway = gateway.canonicalize().expect("the link");
    assert_eq!(output_text(&forwarded), format!("{} {}\n", std::process::id(), gateway.display()));
}
