//! The demo's build is small, and the tests can reuse all of its dependencies.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// Returns a line with the name, version and features of each shared package that these arguments of Cargo select.
fn packages(arguments: &str) -> BTreeSet<String> {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo runs the test");
    let script = format!(
        ". .ci/lib/demo-selection && cargo tree --locked --offline --prefix none --format '{{p}} [{{f}}]' {arguments}"
    );
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(Path::new(&package).join("../.."));
    let output = shell.output().expect("the shell runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).expect("the tree is text");
    let is_shared = |line: &&str| {
        // Almost every crate depends on this one, so it must not be compiled twice either.
        line.starts_with("peat-gateway-crypto ") || !line.starts_with("peat-gateway")
    };
    let lines = tree.lines().filter(|line| !line.is_empty()).filter(is_shared);
    lines.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_demo_and_the_tests_compile_shared_dependencies_with_the_same_features() {
    let demo = packages("$demo_selection");
    let tests = packages("--workspace --features full");
    assert!(demo.iter().any(|package| package.starts_with("tokio ")), "{demo:#?}");
    let different: Vec<_> = demo.difference(&tests).collect();
    assert!(
        different.is_empty(),
        "the tests would compile these again; add the crate that enables their other features to \
         tests/demo-build/Cargo.toml: {different:#?}"
    );
}

#[test]
fn the_demo_compiles_no_client_of_an_external_server() {
    let compiled = packages("$demo_selection --edges no-dev");
    let has = |name: &str| compiled.iter().any(|package| package.starts_with(&format!("{name} ")));
    assert!(has("rocksdb"), "{compiled:#?}");
    for name in ["async-nats", "aws-sdk-kms", "openidconnect", "rdkafka", "redis", "saml-rs"] {
        assert!(!has(name), "a package that the demo selects enables {name}");
    }
}
