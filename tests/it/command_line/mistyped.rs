//! Every command names an organization or formation that doesn't exist, but only to callers who could see it.

use std::process::Stdio;

use super::tree::{Leaf, Spelling, leaves};
use super::{TIMEOUT, words};
use crate::support;
use crate::support::cli::CommandOutput;
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};

/// Commands whose requests have no credential, so that the gateway doesn't say which names exist.
const ANONYMOUS: [&str; 3] = ["enrollment renew", "enrollment request", "mesh-node"];
/// Commands for which the name needn't exist yet.
const CREATING_ORG: [&str; 2] = ["context set", "org create"];

/// A gateway with the formation `acme/field`, and the records and files that the examples use.
struct Fixture {
    cluster: Cluster,
    /// A certificate in hexadecimal, because the gateway decodes one before it looks for the formation.
    certificate: String,
}

impl Fixture {
    async fn start() -> Self {
        let mut fixture =
            Self { cluster: Cluster::start_relaxed(1).await, certificate: String::new() };
        for line in [
            "org create acme",
            "formation create field --org acme",
            "sink create --org acme --name hook --file hook",
            "rule create --org acme --claim groups=pilots --label pilots",
            "idp create sso --org acme --enabled false --issuer-url https://sso.invalid --client-id peat",
        ] {
            fixture.setup(line).await;
        }
        let issued = fixture.setup("certificate certify field unit-1 --org acme -o json").await;
        fixture.certificate = issued.json()[0]["certificate"].as_str().expect("hex").to_owned();
        for (name, content) in [
            ("devices.csv", "name\nunit-2\n"),
            ("id-ca-1.crl", "never read"),
            ("root.crl", "never read"),
            ("peat-node.env", "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="),
            ("slack.url", "https://127.0.0.1:9/"),
        ] {
            std::fs::write(fixture.cluster.directory().join(name), content).expect("a file");
        }
        fixture
    }

    async fn setup(&self, line: &str) -> CommandOutput {
        let output = self.run(ADMIN_TOKEN, words(line)).await;
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    }

    async fn run_leaf(&self, token: &str, leaf: &Leaf, org: &str, app: &str) -> CommandOutput {
        let mut line = leaf.line(org, app, Spelling::Argument);
        if leaf.path == "certificate register" {
            line.pop();
            line.push(self.certificate.clone());
        }
        self.run(token, line).await
    }

    /// Runs a command, and kills it if it doesn't exit, as `watch` wouldn't if it accepted the name.
    async fn run(&self, token: &str, line: Vec<String>) -> CommandOutput {
        let mut command = tokio::process::Command::from(command());
        command.args(&line).current_dir(self.cluster.directory()).stdin(Stdio::null());
        command.env("PEAT_URL", self.cluster.nodes[0].url()).env("PEAT_ADMIN_TOKEN", token);
        command.env("XDG_CONFIG_HOME", self.cluster.directory());
        command.env("XDG_STATE_HOME", self.cluster.directory());
        match tokio::time::timeout(TIMEOUT, command.kill_on_drop(true).output()).await {
            Ok(output) => output.expect("the command runs").into(),
            Err(_) => CommandOutput { code: -1, stdout: String::new(), stderr: "no exit".into() },
        }
    }
}

fn except(paths: &[&[&str]]) -> Vec<Leaf> {
    let mut leaves = leaves();
    leaves.retain(|leaf| !paths.concat().contains(&leaf.path.as_str()));
    leaves
}

fn takes_existing_formation(leaf: &Leaf) -> bool {
    leaf.option("formation").is_some() && leaf.path != "formation create"
}

#[test]
fn every_command_names_an_organization_that_does_not_exist() {
    support::runtime().block_on(async {
        let fixture = Fixture::start().await;
        let mut wrong = Vec::new();
        for leaf in except(&[&ANONYMOUS, &CREATING_ORG]) {
            let output = fixture.run_leaf(ADMIN_TOKEN, &leaf, "acem", "field").await;
            let error = output.stderr.lines().last().unwrap_or_default();
            if output.code != 3 || !error.contains("there is no organization 'acem'") {
                wrong.push(format!("{}: {output:?}", leaf.path));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

#[test]
fn every_command_names_a_formation_that_does_not_exist() {
    support::runtime().block_on(async {
        let fixture = Fixture::start().await;
        let mut wrong = Vec::new();
        for leaf in except(&[&ANONYMOUS]).into_iter().filter(takes_existing_formation) {
            let output = fixture.run_leaf(ADMIN_TOKEN, &leaf, "acme", "feild").await;
            let is_named = ["no formation 'feild'", "no formation 'acme/feild'"]
                .iter()
                .any(|cause| output.stderr.contains(cause));
            // These also read what a deleted formation has left.
            let may_warn =
                ["audit ", "sink dead-letters "].iter().any(|group| leaf.path.starts_with(group));
            if !is_named || (output.code == 0 && !may_warn) {
                wrong.push(format!("{}: {output:?}", leaf.path));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));

        let anywhere = fixture.run(ADMIN_TOKEN, words("formation completeness feild")).await;
        assert!(anywhere.failed(3).contains("there is no formation 'feild'"));
    });
}

#[test]
fn audit_entries_of_a_deleted_formation_stay_readable() {
    support::runtime().block_on(async {
        let fixture = Fixture::start().await;
        fixture.setup("formation delete field --org acme --yes").await;
        let listed = fixture.setup("audit list field --org acme").await;
        assert!(listed.stdout.contains("create_formation"), "{listed:?}");
        assert!(listed.stderr.contains("warning: there is no formation 'field'"), "{listed:?}");
    });
}

#[test]
fn errors_keep_their_codes_name_both_ids_to_a_device_and_do_not_blame_what_exists() {
    support::runtime().block_on(async {
        let fixture = Fixture::start().await;
        for (line, error) in [
            (
                "document resolve field a:1 --org acem",
                "no organization 'acem' (formation_not_found)",
            ),
            (
                "enrollment request field unit-3 --key-file key --org acem",
                "there is no formation 'field' in an organization 'acem'",
            ),
            ("document get field a:1 --org acme", "there is no document 'a:1' (not_found)"),
        ] {
            let output = fixture.run(ADMIN_TOKEN, words(line)).await;
            assert!(output.stderr.contains(error), "{line}: {output:?}");
        }
    });
}

#[test]
fn no_command_reveals_whether_a_hidden_organization_or_formation_exists() {
    support::runtime().block_on(async {
        let fixture = Fixture::start().await;
        for line in [
            "org create hidden",
            "formation create field --org hidden",
            "formation create hidden --org acme",
        ] {
            fixture.setup(line).await;
        }
        let create = "api-token create --org acme --role org-operator";
        let of_org = fixture.setup(&format!("{create} of-org")).await.stdout;
        let of_field = fixture.setup(&format!("{create} of-field --formation field")).await.stdout;
        let own = fixture.run(of_field.trim(), words("device list field --org acme")).await;
        assert_eq!(own.code, 0, "{own:?}");

        let mut revealed = Vec::new();
        for leaf in except(&[&["mesh-node", "context set"]]) {
            let mut outputs = Vec::new();
            for name in ["hidden", "absent"] {
                let mut output = vec![fixture.run_leaf(of_org.trim(), &leaf, name, "field").await];
                if leaf.option("formation").is_some() {
                    output.push(fixture.run_leaf(of_field.trim(), &leaf, "acme", name).await);
                }
                outputs.push(format!("{output:?}").replace(name, "NAME"));
            }
            if outputs[0] != outputs[1] {
                revealed.push(format!("{}: {outputs:#?}", leaf.path));
            }
        }
        assert!(revealed.is_empty(), "{}", revealed.join("\n"));
    });
}
