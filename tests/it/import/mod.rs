//! `peat-gateway import`, with stores that the tests write in the single-node gateway's format.

#[cfg(all(feature = "postgres", feature = "vault", feature = "aws-kms"))]
mod postgres;
mod redb_file;
mod repeating;
pub mod store;

use std::process::Command;

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::{Api, ApiResponse};
use crate::support::cli::{CommandOutput, finish};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};
use crate::support::device::Device;

/// The exit code if only obsolete records were left out.
const OBSOLETE: i32 = 10;
/// The exit code if other records were left out.
const LEFT_OUT: i32 = 11;

/// Returns an import into the cluster that has the old gateway's local key.
fn import_command(cluster: &Cluster, arguments: &[&str]) -> Command {
    let mut command = command();
    command.args(["import", "--url", &cluster.nodes[0].url()]).args(arguments);
    command.env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN).env("PEAT_KEK", hex::encode(store::OLD_KEK));
    command
}

/// Runs an import, checks its exit code, and returns its report.
#[track_caller]
fn report(mut command: Command, code: i32) -> Value {
    command.args(["-o", "json"]);
    let output = finish(command);
    assert_eq!(output.code, code, "{}\n{}", output.stderr, output.stdout);
    assert_no_secrets(&output);
    let report: Value = serde_json::from_str(&output.stdout).expect("the report is JSON");
    for (kind, totals) in report["totals"].as_object().expect("totals") {
        let counts = ["imported", "already_imported", "obsolete", "left_out"]
            .map(|name| totals[name].as_u64());
        assert_eq!(
            counts.into_iter().sum::<Option<u64>>(),
            totals["found"].as_u64(),
            "{kind}: {report:#}"
        );
    }
    report
}

#[track_caller]
fn assert_no_secrets(output: &CommandOutput) {
    for text in [&output.stdout, &output.stderr] {
        let mut tokens = text.split("peat_").skip(1);
        assert!(!tokens.any(|rest| rest.starts_with(|c: char| c.is_ascii_hexdigit())), "{text}");
        assert!(!text.contains("canary"), "{text}");
    }
}

/// Asserts that a report has a finding of the form `OUTCOME KIND ORG` whose reason contains `reason`.
#[track_caller]
fn assert_finding(report: &Value, what: &str, reason: &str) {
    let findings = report["findings"].as_array().expect("findings");
    let has = findings.iter().any(|finding| {
        let words = ["outcome", "kind", "org_id"].map(|name| finding[name].as_str().unwrap_or("-"));
        words.join(" ") == what
            && finding["reason"].as_str().is_some_and(|text| text.contains(reason))
    });
    assert!(has, "no finding `{what}` with `{reason}` in {report:#}");
}

/// Enrolls a new device into `acme/APP` with the old token that has this label.
async fn enroll(api: &Api, app: &str, label: &str) -> ApiResponse {
    let device = Device::new(format!("device-{}", fastrand::u64(..)));
    let body = device.request(&format!("acme/{app}"), None);
    let path = format!("/orgs/acme/formations/{app}/enroll");
    let bearer = format!("Bearer {}", store::secret(label));
    api.send(Method::POST, &path, Some(&body), &[("authorization", &bearer)])
        .await
        .expect("a response")
}

/// Returns the token of `acme/field` that has this label, or null.
async fn token(api: &Api, label: &str) -> Value {
    let tokens = api.read("/orgs/acme/formations/field/tokens?limit=1000").await;
    tokens
        .as_array()
        .into_iter()
        .flatten()
        .find(|token| token["label"] == label)
        .cloned()
        .unwrap_or_default()
}

/// Asserts that a formation signs with the authority of the old store's genesis.
async fn assert_authority(api: &Api, org: &str, app: &str, old: (&str, &str)) {
    let body = json!({"node_id": "probe", "tier": "Endpoint", "public_key": Device::new("probe").public_key()});
    let issued = api.create(&format!("/orgs/{org}/formations/{app}/certificates"), &body).await;
    let authority = hex::encode(store::genesis(old.0, old.1).authority_public_key());
    assert!(issued["certificate"].as_str().is_some_and(|hex| hex.contains(&authority)), "{issued}");
}
