//! Project conventions that can be checked mechanically: dependencies, and references in the docs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::support::root;

/// The folders that hold Rust code.
const SOURCE_FOLDERS: [&str; 5] = ["src", "cluster", "jepsen", "proto", "tests"];

/// Returns every file under `directory` with this extension, excluding generated code.
pub(crate) fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut open = vec![directory.to_path_buf()];
    while let Some(next) = open.pop() {
        for entry in std::fs::read_dir(&next).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                let name = entry.file_name();
                if name != "gen" && name != "target" && name != ".git" && name != "node_modules" {
                    open.push(path);
                }
            } else if path.extension().is_some_and(|found| found == extension) {
                found.push(path);
            }
        }
    }
    found
}

/// Returns Cargo's description of the workspace's packages.
fn metadata() -> Value {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--no-deps", "--locked"])
        .current_dir(root())
        .output()
        .expect("cargo metadata runs");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Checks what a plain `cargo package` needs to resolve a path dependency. Running it would need the registry.
#[test]
fn path_dependencies_can_be_packaged() {
    let metadata = metadata();
    let packages = metadata["packages"].as_array().expect("packages");
    let selected = metadata["workspace_default_members"].as_array().expect("default members");
    let all = packages.iter().flat_map(|one| one["dependencies"].as_array().expect("dependencies"));
    for dependency in all.filter(|dependency| dependency["path"].is_string()) {
        let name = &dependency["name"];
        let package = packages.iter().find(|package| package["name"] == *name).expect("a member");
        assert_ne!(dependency["req"], "*", "the dependency on {name} needs a version");
        assert!(package["publish"].is_null(), "{name} must not restrict `publish`");
        assert!(selected.contains(&package["id"]), "add {name} to `default-members`");
    }
}

#[test]
fn dependencies_point_one_way() {
    let metadata = metadata();
    let normal = |package: &str| -> BTreeSet<String> {
        metadata["packages"]
            .as_array()
            .expect("packages")
            .iter()
            .find(|found| found["name"] == package)
            .expect("the package exists")["dependencies"]
            .as_array()
            .expect("dependencies")
            .iter()
            .filter(|dependency| dependency["kind"].is_null())
            .map(|dependency| dependency["name"].as_str().expect("a name").to_owned())
            .collect()
    };
    let ours = |package: &str| -> BTreeSet<String> {
        normal(package).into_iter().filter(|name| name.starts_with("peat-gateway")).collect()
    };
    let set = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    assert_eq!(ours("peat-gateway-crypto"), BTreeSet::new());
    assert_eq!(ours("peat-gateway-state"), set(&["peat-gateway-crypto"]));
    assert_eq!(ours("peat-gateway-proto"), BTreeSet::new());
    assert_eq!(ours("peat-gateway-mesh"), set(&["peat-gateway-crypto"]));
    assert_eq!(
        ours("peat-gateway-identity"),
        set(&["peat-gateway-api-types", "peat-gateway-crypto"])
    );
    assert_eq!(
        ours("peat-gateway-materialized"),
        set(&["peat-gateway-crypto", "peat-gateway-mesh"])
    );
    // The chaos suite judges the product from outside, by a model of its own.
    assert_eq!(ours("peat-gateway-jepsen"), set(&["peat-gateway-harness"]));
    assert_eq!(ours("peat-gateway-harness"), BTreeSet::new());
    assert_eq!(ours("peat-gateway-scim"), BTreeSet::new());
    // Programs that use the client must not have to build RocksDB.
    assert_eq!(
        ours("peat-gateway-client"),
        set(&["peat-gateway-api-types", "peat-gateway-crypto"])
    );
    assert_eq!(ours("peat-gateway-api-types"), set(&["peat-gateway-crypto", "peat-gateway-state"]));
    assert_eq!(ours("peat-gateway-host"), set(&["peat-gateway-crypto"]));
    let below = set(&[
        "peat-gateway-crypto",
        "peat-gateway-host",
        "peat-gateway-proto",
        "peat-gateway-state",
    ]);
    assert_eq!(ours("peat-gateway-cluster"), below);
    let packages = metadata["packages"].as_array().expect("packages");
    for package in packages.iter().map(|package| package["name"].as_str().expect("a name")) {
        for (library, users) in [
            ("openraft", &["cluster"][..]),
            ("rocksdb", &["cluster"]),
            ("anyhow", &["bench", "jepsen"]),
            ("ratatui", &["dev"]),
            ("redb", &["import"]),
            ("hyper", &["api", "bench"]),
            ("axum", &["api", "bench", "cli"]),
        ] {
            let is_allowed = users.iter().any(|user| package == format!("peat-gateway-{user}"));
            assert!(is_allowed || !normal(package).contains(library), "{package} uses {library}");
        }
    }
    // Everything that a package depends on through workspace crates, with any features.
    let reachable = |package: &str| {
        let mut found = BTreeSet::new();
        let mut pending = vec![format!("peat-gateway-{package}")];
        while let Some(next) = pending.pop() {
            pending.extend(ours(&next).difference(&found).cloned());
            found.extend(normal(&next));
        }
        found
    };
    assert!(reachable("api").contains("rocksdb"), "indirect dependencies aren't found");
    for package in ["client", "config", "documents", "host", "keys", "net", "s3"] {
        assert!(!reachable(package).contains("rocksdb"), "{package} has to build RocksDB");
    }
    assert!(!reachable("auth").contains("peat-gateway-cdc"), "access control depends on sinks");
    // A change to the server must not rebuild its clients.
    for client in ["cli", "dev"] {
        let used = reachable(client);
        for server in ["api", "auth", "cdc", "control", "observer"] {
            assert!(
                !used.contains(&format!("peat-gateway-{server}")),
                "{client} depends on {server}"
            );
        }
    }
    for impure in ["tokio", "rand", "getrandom", "tonic", "prost"] {
        assert!(
            !normal("peat-gateway-state").contains(impure),
            "the state machine depends on {impure}"
        );
    }
}

/// Returns the source files of a folder that contain one of these texts outside comments.
fn naming(folder: &str, texts: &[&str]) -> Vec<PathBuf> {
    let mut found = files(&root().join(folder), "rs");
    assert!(!found.is_empty(), "{folder} has no sources");
    found.retain(|path| {
        let source = std::fs::read_to_string(path).expect("readable");
        let mut code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
        code.any(|line| texts.iter().any(|text| line.contains(text)))
    });
    found
}

#[test]
fn api_types_limits_and_rejection_counts_are_independent_of_http() {
    let http = naming("src/api/src/convert", &["axum", "hyper::", "hyper_util", "tower::"]);
    assert!(http.is_empty(), "conversions must not depend on HTTP: {http:#?}");
    for server in ["src/auth/src", "src/cdc/src", "src/control/src"] {
        let schemas = naming(server, &["ToSchema"]);
        assert!(schemas.is_empty(), "API types belong in src/api-types: {schemas:#?}");
    }
    let rules: [(&[&str], &str); 3] = [
        (&["ToSchema"], "API types belong in src/api-types"),
        (&["\"overloaded\""], "limits belong in src/control/src/requests/limits.rs"),
        (&[".rejections.counts()"], "report failures to `RejectionLog::report`"),
    ];
    for (texts, rule) in rules {
        let mut found = naming("src/api/src", texts);
        found.retain(|path| !path.starts_with(root().join("src/api/src/tests")));
        assert!(found.is_empty(), "{rule}: {found:#?}");
    }
}

#[test]
fn observer_sees_the_whole_service_only_at_its_entry_point() {
    let mut found = naming("src/observer/src", &["Service", ".service"]);
    found.retain(|path| !path.starts_with(root().join("src/observer/src/tests")));
    assert_eq!(found, [root().join("src/observer/src/observer.rs")], "use `NodeState`");
}

#[test]
fn no_test_reads_files_of_the_clone_that_compiled_it() {
    let compiled_in = concat!("env!(\"CARGO_MANIFEST", "_DIR\")");
    let found: Vec<_> = ["src", "cluster", "proto", "tests"]
        .iter()
        .flat_map(|directory| files(&root().join(directory), "rs"))
        .filter(|path| std::fs::read_to_string(path).expect("readable").contains(compiled_in))
        .collect();
    assert!(found.is_empty(), "read the variable when the test runs, in {found:#?}");
}

#[test]
fn every_test_that_the_guarantees_cite_exists() {
    let text = std::fs::read_to_string(root().join("docs/guarantees.md")).expect("the document");
    let sources: String = SOURCE_FOLDERS
        .iter()
        .flat_map(|directory| files(&root().join(directory), "rs"))
        .map(|path| std::fs::read_to_string(path).expect("readable"))
        .collect();
    let cited: Vec<_> = text
        .split('`')
        .skip(1)
        .step_by(2)
        .filter(|word| word.matches('_').count() >= 2 && !word.contains(['/', '.', ' ', '-', '<']))
        .collect();
    assert!(cited.len() >= 11, "each guarantee cites a test; found only {}", cited.len());
    for name in cited {
        assert!(sources.contains(&format!("fn {name}(")), "there is no test `{name}`");
    }
}

/// Returns the error codes that a source file passes as literals to constructors of errors.
fn error_codes_in(path: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(path).expect("readable");
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let source: String = lines.flat_map(str::split_whitespace).collect();
    let mut openings = vec!["(Kind::", "Error::field(", "map_err(invalid_id("];
    if path.ends_with("service/error.rs") {
        openings.push("=>");
    } else if path.ends_with("src/membership.rs") {
        openings.push(":&str=");
    } else if path.ends_with("token_exchange.rs") {
        openings.push("oauth_error(");
    }
    openings
        .into_iter()
        .flat_map(|opening| source.split(opening).skip(1))
        .filter_map(|rest| {
            let after_kind = rest.trim_start_matches(char::is_alphabetic).trim_start_matches(',');
            after_kind.strip_prefix('"')?.split('"').next()
        })
        .filter(|code| code.chars().all(|c| c.is_ascii_lowercase() || c == '_'))
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_error_code_has_a_row_in_the_reference() {
    let mut codes: BTreeSet<String> = ["src/api", "src/auth", "src/control"]
        .iter()
        .flat_map(|folder| files(&root().join(folder), "rs"))
        .chain([root().join("cluster/src/membership.rs")])
        .flat_map(|path| error_codes_in(&path))
        .collect();
    for known in [
        "unknown_path",
        "invalid_job",
        "invalid_app_id",
        "invalid_target",
        "too_stale",
        "last_voter",
    ] {
        assert!(codes.contains(known), "codes written like `{known}` aren't recognized");
    }
    codes.extend(peat_gateway_state::outcome::code::ALL.iter().map(|code| (*code).to_owned()));
    let page = std::fs::read_to_string(root().join("docs/reference/errors.md")).expect("the page");
    let first_column: String = page.lines().filter_map(|row| row.split('|').nth(1)).collect();
    codes.retain(|code| !first_column.contains(&format!("`{code}`")));
    assert!(codes.is_empty(), "add these to docs/reference/errors.md: {codes:?}");
}
