//! `peat-gateway init-secrets`: creates a StatefulSet's key, tokens, CAs and certificates once (ADR 0059).
//!
//! ```text
//!   volumes:  do the claims hold data? ──┐
//!   Secrets:  which ones exist? ─────────┴─► missing   create it, unless the data depends on a lost one
//!                                            existing  protect it from pruning; reissue a stale certificate
//! ```
//!
//! Concurrent runs are safe. The API server accepts only the first creation of a Secret, and an update names the
//! version that it was computed from. The run that loses starts over.

mod certificate;
mod error;
mod volumes;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use peat_gateway_cli::pki::{Purpose, random_secret};
use peat_gateway_cli::{Exit, Failure, output};
use serde_json::{Value, json};

use super::client::{Client, SECRET};
use super::error::{Remedy as _, RequestError};
use error::{AttemptError, PlanError};
use volumes::Volumes;

/// Pause between attempts. A new Role or network policy can take a moment to apply.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The annotation in which the chart records a certificate's names.
const NAMES: &str = "peat-gateway/names";
/// Annotations that stop deployment tools from deleting a Secret that isn't in their manifests.
const KEEP: [(&str, &str); 4] = [
    ("helm.sh/resource-policy", "keep"),
    ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
    ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
    ("kustomize.toolkit.fluxcd.io/prune", "disabled"),
];
/// `kubectl apply --prune` deletes only objects with this annotation.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// The labels that identify a release. Unlike the operator's further labels, they never change.
const RELEASE_LABELS: [&str; 2] = ["app.kubernetes.io/name", "app.kubernetes.io/instance"];

/// The arguments of `init-secrets`.
#[derive(Args, Debug)]
pub(crate) struct Arguments {
    /// Name of the StatefulSet, which is also the prefix of the Secrets' names
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    stateful_set: String,
    /// Random values to create, each in a Secret of its own, such as NAME-kek
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    create: Vec<Random>,
    /// Create NAME-peer-tls, with a CA and a certificate for these DNS names
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    peer_names: Vec<String>,
    /// Create NAME-api-tls, with a CA and a certificate for these DNS names
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    api_names: Vec<String>,
    /// Label for the generated Secrets; can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Renew a CA in its last year, or replace a lost one; clients then need the new ca.crt
    #[arg(long)]
    allow_new_ca: bool,
    /// URL of the Kubernetes API
    #[arg(long, value_name = "URL")]
    kubernetes_url: reqwest::Url,
    /// Directory with the service account's files: namespace, ca.crt and token
    #[arg(
        long,
        value_name = "DIR",
        default_value = "/var/run/secrets/kubernetes.io/serviceaccount",
        value_parser = peat_gateway_config::path_argument()
    )]
    kubernetes_account_dir: PathBuf,
    /// How long to retry failed requests to the Kubernetes API
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    #[arg(value_parser = peat_gateway_config::duration::seconds_within(0..=u64::MAX))]
    retry_secs: u64,
}

/// A Secret with one random value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Random {
    Kek,
    AdminToken,
    ClusterToken,
}

impl Random {
    /// Returns the Secret's only key, which is also the suffix of its name.
    fn key(self) -> &'static str {
        match self {
            Self::Kek => "kek",
            Self::AdminToken => "admin-token",
            Self::ClusterToken => "cluster-token",
        }
    }
}

/// A Secret, and what is to be written to it.
struct Change {
    name: String,
    existing: Option<Value>,
    /// The keys to set, with their plain values. Empty if the data stays as it is.
    data: Vec<(&'static str, String)>,
    /// The names in the certificate. Empty for other Secrets.
    names: Vec<String>,
}

/// Runs the command, and prints one line per Secret.
///
/// # Errors
/// The API stays unavailable, a Secret is unusable, or the volumes depend on a Secret that is missing.
pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let client = Client::new(arguments.kubernetes_url.as_str(), &arguments.kubernetes_account_dir)
        .map_err(|error| Failure::new(Exit::Configuration, error.describe()))?;
    let started = Instant::now();
    loop {
        match reconcile(&client, &arguments).await {
            Ok(report) => return Ok(output::write(&report)?),
            Err(AttemptError::Plan(error)) => {
                return Err(Failure::new(Exit::Configuration, error.describe()));
            }
            Err(AttemptError::Request(error))
                if started.elapsed().as_secs() >= arguments.retry_secs =>
            {
                let advice = "check the service account's Role and the network policies";
                return Err(Failure::new(Exit::Failed, format!("{}; {advice}", error.describe())));
            }
            Err(AttemptError::Request(_)) => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
}

async fn reconcile(client: &Client, arguments: &Arguments) -> Result<String, AttemptError> {
    // Read the volumes first. A concurrent run can start the pods at any time, and a Secret that was read before
    // that would appear to be lost.
    let volumes = Volumes::read(client, arguments).await?;
    let mut changes = Vec::new();
    // The key comes first, because `Volumes` takes any other generated Secret as a sign that a key existed.
    for &random in Random::value_variants() {
        if arguments.create.contains(&random) {
            let name = arguments.secret_name(random.key());
            let existing = client.find(SECRET, &name).await?;
            changes.push(plan_random(random, name, existing, &volumes)?);
        }
    }
    for purpose in [Purpose::Peer, Purpose::Api] {
        if !arguments.names(purpose).is_empty() {
            let name = arguments.secret_name(tls_suffix(purpose));
            let existing = client.find(SECRET, &name).await?;
            changes.push(plan_certificate(arguments, purpose, name, existing, &volumes)?);
        }
    }
    let mut report = String::new();
    for change in changes {
        let outcome = change.write(client, arguments).await?;
        report.push_str(&format!("{}: {outcome}\n", change.name));
    }
    Ok(report)
}

fn plan_random(
    random: Random,
    name: String,
    existing: Option<Value>,
    volumes: &Volumes,
) -> Result<Change, PlanError> {
    let key = random.key();
    let mut data = Vec::new();
    if let Some(secret) = &existing {
        if field(secret, key).is_none() {
            let is_kek = random == Random::Kek;
            return Err(PlanError::NoValue { secret: name, key, is_kek });
        }
    } else if random == Random::Kek
        && let Some(claim) = volumes.claim_that_may_need_key()
    {
        return Err(PlanError::LostKek { secret: name, claim: claim.to_owned() });
    } else {
        data.push((key, random_secret().map_err(PlanError::Random)?));
    }
    Ok(Change { name, existing, data, names: Vec::new() })
}

fn plan_certificate(
    arguments: &Arguments,
    purpose: Purpose,
    name: String,
    existing: Option<Value>,
    volumes: &Volumes,
) -> Result<Change, PlanError> {
    let names = arguments.names(purpose).to_vec();
    let data = match (&existing, volumes.claim_used_with(&name)) {
        (Some(secret), _) => certificate::refresh(purpose, &names, secret, arguments.allow_new_ca)
            .map_err(|source| PlanError::Reissue { secret: name.clone(), source })?,
        (None, Some(claim)) if !arguments.allow_new_ca => {
            return Err(PlanError::LostCa { secret: name, claim: claim.to_owned() });
        }
        (None, _) => certificate::create(purpose, &names)
            .map_err(|source| PlanError::Generate { secret: name.clone(), source })?,
    };
    Ok(Change { name, existing, data, names })
}

impl Change {
    /// Writes the Secret if anything differs, and returns the outcome for the report.
    async fn write(
        &self,
        client: &Client,
        arguments: &Arguments,
    ) -> Result<&'static str, RequestError> {
        let mut annotations = json!(BTreeMap::from(KEEP));
        let is_tls = !self.names.is_empty();
        if is_tls {
            annotations[NAMES] = json!(self.names.join(","));
        }
        let data: BTreeMap<_, _> =
            self.data.iter().map(|(key, value)| (*key, STANDARD.encode(value))).collect();
        let mut labels: BTreeMap<_, _> = arguments.labels.iter().cloned().collect();
        let Some(existing) = &self.existing else {
            let secret = json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": { "name": self.name, "labels": labels, "annotations": annotations },
                "type": if is_tls { "kubernetes.io/tls" } else { "Opaque" },
                "immutable": data.contains_key(Random::Kek.key()),
                "data": data,
            });
            return client.create(SECRET, &self.name, secret).await.map(|()| "created");
        };
        annotations[LAST_APPLIED] = Value::Null;
        let metadata = &existing["metadata"];
        if !arguments.has_generated(existing) {
            // With the release's labels, the operator's own Secret would be deleted with the release's data.
            labels.clear();
        }
        let mut wanted = annotations.as_object().into_iter().flatten();
        let has_annotations = wanted.all(|(key, value)| metadata["annotations"][key] == *value);
        let has_labels = labels.iter().all(|(key, value)| metadata["labels"][key] == *value);
        if data.is_empty() && has_annotations && has_labels {
            return Ok("unchanged");
        }
        let version = &metadata["resourceVersion"];
        let patch = json!({
            "metadata": { "resourceVersion": version, "labels": labels, "annotations": annotations },
            "data": data,
        });
        client.patch(SECRET, &self.name, patch).await?;
        Ok(match (data.contains_key("ca.crt"), data.is_empty()) {
            (true, _) => "renewed the CA with the same key; distribute the new ca.crt",
            (false, false) => "reissued the certificate with the same CA",
            (false, true) => "kept, and protected from pruning",
        })
    }
}

impl Arguments {
    fn secret_name(&self, suffix: &str) -> String {
        format!("{}-{suffix}", self.stateful_set)
    }

    /// Returns whether a Secret has the release's labels, or all labels if none of them identifies a release.
    fn has_generated(&self, secret: &Value) -> bool {
        let identifies = |key: &str| RELEASE_LABELS.contains(&key);
        let has_identity = self.labels.iter().any(|(key, _)| identifies(key));
        let mut required = self.labels.iter().filter(|(key, _)| !has_identity || identifies(key));
        required.all(|(key, value)| secret["metadata"]["labels"][key] == *value)
    }

    fn names(&self, purpose: Purpose) -> &[String] {
        match purpose {
            Purpose::Peer => &self.peer_names,
            Purpose::Api => &self.api_names,
        }
    }
}

/// Returns the suffix of a TLS Secret's name.
fn tls_suffix(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::Peer => "peer-tls",
        Purpose::Api => "api-tls",
    }
}

/// Returns the decoded value of one of a Secret's keys, unless it is missing or empty.
fn field(secret: &Value, key: &str) -> Option<Vec<u8>> {
    STANDARD.decode(secret["data"][key].as_str()?).ok().filter(|value| !value.is_empty())
}

fn object_name(text: &str) -> Result<String, &'static str> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c);
    let is_valid = text.starts_with(char::is_alphanumeric) && text.chars().all(is_allowed);
    is_valid.then(|| text.to_owned()).ok_or("expected lowercase letters, digits and hyphens")
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
