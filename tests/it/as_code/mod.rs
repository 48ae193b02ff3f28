//! `export`, `diff` and `apply`, run as the real binary against real nodes.

mod fields;
mod guards;
mod invalid;
#[cfg(feature = "oidc")]
mod people;
mod ports;
#[cfg(feature = "oidc")]
mod round_trip;
#[cfg(feature = "oidc")]
mod secrets;
#[cfg(any(feature = "full", feature = "fips"))]
mod settings;
mod spellings;
mod warnings;

use std::path::PathBuf;

use serde_json::Value;

use crate::support::api::Api;
use crate::support::cli::{CommandOutput, finish};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};
use crate::support::webhook::Receiver;

/// A node, and a directory in which an operator runs commands against it.
struct Site {
    cluster: Cluster,
    api: Api,
    directory: PathBuf,
    /// The variables that commands see.
    variables: Vec<(String, String)>,
}

impl Site {
    async fn start(has_shared_port: bool) -> Self {
        let mut cluster = Cluster::prepare(1);
        cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
        // A sink with the node's identity must not look for one.
        cluster.set("AWS_ACCESS_KEY_ID", "test");
        cluster.set("AWS_SECRET_ACCESS_KEY", "test");
        cluster.set("AWS_EC2_METADATA_DISABLED", "true");
        if has_shared_port {
            cluster.set("PEAT_MESH_SHARED_PORT", &crate::support::ports::free().to_string());
        }
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        let directory = cluster.directory().join("operator");
        std::fs::create_dir(&directory).expect("the directory is created");
        Self { cluster, api, directory, variables: Vec::new() }
    }

    fn set(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.directory.join(name);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("it is created");
        std::fs::write(path, content).expect("the file is written");
    }

    /// Runs a command with the admin token. A trailing `< FILE` provides stdin.
    fn run(&self, line: &str) -> CommandOutput {
        self.run_as(ADMIN_TOKEN, line)
    }

    fn run_as(&self, token: &str, line: &str) -> CommandOutput {
        let (line, input) = line.split_once(" < ").map_or((line, None), |(a, b)| (a, Some(b)));
        let mut command = command();
        command.args(line.split(' ')).current_dir(&self.directory).envs(self.variables.clone());
        command.env("PEAT_URL", self.cluster.nodes[0].url()).env("PEAT_ADMIN_TOKEN", token);
        if let Some(name) = input {
            command.stdin(std::fs::File::open(self.directory.join(name)).expect("the input"));
        }
        finish(command)
    }

    /// Runs a command that must succeed, and returns stdout.
    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output.stdout
    }

    /// Returns one field of each item in a list.
    async fn column(&self, path: &str, field: &str) -> Vec<Value> {
        let items = self.api.read(path).await;
        items.as_array().expect("a list").iter().map(|item| item[field].clone()).collect()
    }
}

/// Removes the formations' ports from an export, because two clusters on one machine can't have the same.
#[cfg(feature = "oidc")]
fn without_ports(export: &str) -> String {
    export.split_inclusive('\n').filter(|line| !line.contains("mesh_port:")).collect()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing from:\n{text}");
    }
}

#[test]
#[cfg(feature = "oidc")]
fn page_on_configuration_as_code_runs_as_written() {
    let directory = tempfile::tempdir().unwrap();
    crate::support::runbook::run_page_in("configuration-as-code.md", directory.path(), &[]);
}

#[test]
fn examples_in_the_reference_apply_in_order_and_leave_no_differences() {
    let page = crate::support::root().join("docs/reference/configuration-files.md");
    let page = std::fs::read_to_string(page).unwrap();
    let blocks = page.split("```yaml\n").skip(1);
    let examples = Vec::from_iter(blocks.map(|block| block.split_once("```").unwrap().0));
    assert!(examples.iter().any(|example| example.contains("collection_policies:")));
    crate::support::runtime().block_on(async {
        let mut site = Site::start(false).await;
        let receiver = Receiver::start().await;
        site.set("OPS_WEBHOOK", &receiver.url);
        for example in examples {
            site.write("example.yaml", example);
            site.ok("apply -f example.yaml");
            site.ok("diff -f example.yaml");
        }
        assert_has(&site.ok("formation policy list field --org acme"), &["tracks", "1 hour"]);
    });
}
