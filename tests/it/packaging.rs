//! What packages and generated clients are built from. `.ci/install-test` and `.ci/python-client` test the results.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::support::cli::{self, text};
use crate::support::cluster::{ADMIN_TOKEN, command};
use crate::support::root;

#[test]
fn every_visible_command_has_a_man_page() {
    let directory = tempfile::tempdir().unwrap();
    let pages = directory.path().join("man/man1");
    assert_eq!(cli::run(&["man-pages", text(&pages)]).code, 0);
    let page = |name: &str| fs::read_to_string(pages.join(format!("peat-gateway{name}.1")));
    assert!(page("").unwrap().contains(r"peat\-gateway\-serve(1)"));
    assert!(page("-serve").unwrap().contains(r"\-\-data\-dir"));
    assert!(page("-enrollment-import").unwrap().contains(r"\-\-dry\-run"));
    assert!(page("-bench-journal-node").is_err());
    let onto_file = cli::run(&["man-pages", text(&pages.join("peat-gateway.1"))]).failed(1);
    assert!(onto_file.contains("could not write the man pages"), "{onto_file}");
}

#[test]
fn the_sample_configuration_is_valid_and_its_examples_are_settings() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("admin-token"), ADMIN_TOKEN).unwrap();
    let sample = fs::read_to_string(root().join("packaging/config.toml")).unwrap();
    let sample = ["/etc/peat-gateway", "/var/lib/peat-gateway"]
        .iter()
        .fold(sample, |sample, path| sample.replace(path, text(directory.path())));
    let check = |content: &str| {
        let file = directory.path().join("config.toml");
        fs::write(&file, content).unwrap();
        let mut check = command();
        check.args(["config", "check", "--config", text(&file)]);
        cli::finish(check)
    };
    let shipped = check(&sample);
    assert_eq!(shipped.code, 0, "{shipped:?}");
    // An example is a comment without a space after the `#`. The files that the examples name don't exist.
    let examples = sample.replace("\n# ", "\n## ").replace("\n#", "\n");
    let problems = check(&examples).failed(78);
    assert!(!problems.contains("unknown") && problems.contains("kek"), "{problems}");
}

#[test]
fn the_packaged_alert_rules_are_the_charts_without_placeholders() {
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("alert-rules");
    fs::copy(root().join("packaging/alert-rules"), &script).unwrap();
    let template = root().join("chart/peat-gateway/files/alerts.yaml");
    fs::copy(template, directory.path().join("alerts.yaml.in")).unwrap();
    let run = |arguments: &[&str]| {
        let mut shell = Command::new("sh");
        shell.arg(&script).args(arguments);
        cli::finish(shell)
    };
    for (arguments, parts) in [
        (&["1"][..], ["of 1 nodes", "{namespace=\"peat\",", "runbook: \"/"]),
        (
            &["5", "north", "https://docs.example/?a&b"][..],
            ["of 5 nodes", "{namespace=\"north\",", "runbook_url: \"https://docs.example/?a&b#"],
        ),
    ] {
        let rules = run(arguments).stdout;
        assert!(parts.iter().all(|part| rules.contains(part)), "{rules}");
        assert!(!["SCOPE", "REPLICAS", "RUNBOOK"].iter().any(|one| rules.contains(one)), "{rules}");
    }
    assert!(run(&["three"]).failed(2).contains("usage"));
}

/// Links a program against a stand-in for `library` whose only symbol has `version`, and returns the check's result.
fn check_portable(library: &str, version: &str, linker_flags: &str) -> cli::CommandOutput {
    let directory = tempfile::tempdir().expect("a directory");
    let script = format!(
        "echo '{version} {{ f; }};' > versions
        echo 'void f(void) {{}}' | cc -xc - -shared -nostdlib -o {library} -Wl,--version-script=versions
        echo 'void f(void); void _start(void) {{ f(); }}' | cc -xc - -xnone {library} -nostdlib -o program {linker_flags}
        \"$0\" program"
    );
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).arg(root().join(".ci/lib/check-portable"));
    shell.current_dir(directory.path());
    cli::finish(shell)
}

#[test]
fn a_release_binary_may_need_nothing_but_glibc_2_28() {
    for version in ["GLIBC_2.2.5", "GLIBC_2.9", "GLIBC_2.28"] {
        let accepted = check_portable("libc.so.6", version, "");
        assert_eq!(accepted.code, 0, "{accepted:?}");
    }
    for (library, version, linker_flags, excess) in [
        ("libc.so.6", "GLIBC_2.29", "", "the symbol version GLIBC_2.29"),
        ("libm.so.6", "GLIBC_2.100", "", "the symbol version GLIBC_2.100"),
        ("libc.so.6", "GLIBC_PRIVATE", "", "the symbol version GLIBC_PRIVATE"),
        ("libstdc++.so.6", "GLIBCXX_3.4", "", "the library [libstdc++.so.6]"),
        ("libcrypto.so.3", "GLIBC_2.17", "", "the library [libcrypto.so.3]"),
        ("libc.so.6", "GLIBC_2.17", "-Wl,-rpath,/opt", "the search path [/opt]"),
    ] {
        let problems = check_portable(library, version, linker_flags).failed(1);
        assert!(problems.contains(excess), "{problems}");
    }
}

#[test]
fn both_images_have_the_same_files_and_configuration() {
    let dockerfile = fs::read_to_string(root().join("Dockerfile")).unwrap();
    let (distroless, released) = dockerfile.rsplit_once("\n\nFROM base\n").unwrap();
    let (_, shared) = distroless.rsplit_once("ENV PATH=/usr/local/bin\n").unwrap();
    assert_eq!(shared, released.trim_end());
}

/// Returns the paths of the array schemas that client generators can't handle.
fn tuples(value: &Value, path: &str) -> Vec<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(object) => object.iter().map(|(key, child)| (key.clone(), child)).collect(),
        Value::Array(items) => items.iter().map(|item| (String::new(), item)).collect(),
        _ => Vec::new(),
    };
    let is_tuple = value["items"].is_boolean() || value["prefixItems"].is_array();
    let below = children.iter().flat_map(|(key, child)| tuples(child, &format!("{path}/{key}")));
    below.chain(is_tuple.then(|| path.to_owned())).collect()
}

/// utoipa describes a Rust tuple with `"items": false`, and openapi-python-client then rejects the whole document.
#[test]
fn the_openapi_document_has_no_tuples() {
    let document = fs::read_to_string(root().join("docs/reference/openapi.json")).unwrap();
    let found = tuples(&serde_json::from_str(&document).unwrap(), "");
    assert!(found.is_empty(), "add `#[schema(value_type = Vec<…>)]` to {found:?}");
}
