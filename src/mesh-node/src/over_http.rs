//! Enrollment through the gateway's HTTP API, which accepts credentials that the mesh protocol can't carry.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use ed25519_dalek::Signer as _;
use peat_gateway_api_types::statements::vouching_statement;
use peat_gateway_api_types::statements::{Purpose, statement};
use peat_gateway_cli::authorities;
use peat_gateway_cli::credential_files::{self, unusable};
use peat_gateway_cli::{Call, Exit, Failure, required_org};
use peat_gateway_cli::{CallError, Client};
use peat_gateway_cluster::pem;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity::DeviceCode;
use peat_gateway_identity::certificate::prove_possession;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::enrollment::Application;
use peat_gateway_mesh::identity::SigningKey;
use peat_gateway_state::ids::PublicKey;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::sleep;
use zeroize::Zeroizing;

use super::enrolling::{ASK_DELAY_MAX, ASK_DELAY_MIN, Membership};

/// Added to the polling interval when the provider returns `slow_down` (RFC 8628 §3.5).
const SLOW_DOWN: Duration = Duration::from_secs(5);

/// The API's address, and the credential with which the node enrolls.
#[derive(Args, Debug)]
#[group(conflicts_with_all = ["enroll", "credentials"])]
pub(super) struct HttpEnrollment {
    /// Enroll through the HTTP API at these comma-separated node URLs before syncing
    #[arg(long, value_name = "URL", value_delimiter = ',', group = "enrolling", requires = "org")]
    enroll_url: Vec<String>,
    /// Organization to enroll in
    #[arg(long, requires = "enroll_url")]
    org: Option<String>,
    /// PEM file with the only CAs trusted to sign the API's certificate
    #[arg(long, value_name = "FILE", requires = "enroll_url")]
    ca: Option<PathBuf>,
    /// Enroll with a SAML response or assertion, as XML or base64
    #[arg(long, value_name = "FILE", group = "proof", requires = "enroll_url")]
    assertion: Option<PathBuf>,
    /// Enroll with a PEM client certificate, followed by its intermediates
    #[arg(long, value_name = "FILE", group = "proof", requires = "enroll_url")]
    certificate: Option<PathBuf>,
    /// Private key for --certificate, unless it is in the same file
    #[arg(long, value_name = "FILE", requires = "certificate")]
    certificate_key: Option<PathBuf>,
    /// Print a code, and enroll once a user has approved it at the organization's provider
    #[arg(long, group = "proof", requires = "enroll_url")]
    device_code: bool,
    /// Provider that issued the credential, if the organization has several
    #[arg(long, value_name = "ID", requires = "enroll_url")]
    provider: Option<String>,
}

impl HttpEnrollment {
    /// Returns whether enrollment waits for a user's approval.
    pub(super) fn waits_for_person(&self) -> bool {
        self.device_code
    }

    /// Retries until there is a decision. A node whose certificate is still valid renews it without a credential.
    pub(super) async fn enrol(
        &self,
        app: &str,
        application: &Application,
        device: &SigningKey,
        is_member: bool,
    ) -> Result<Membership, Failure> {
        let client =
            Client::new(&self.enroll_url, None, self.ca.as_deref().map(authorities).transpose()?)?;
        let (org, node) = (required_org(self.org.as_deref())?, application.node_id.as_str());
        let post = |route, body| {
            Call::new(Method::POST, &["orgs", org, "formations", app, route]).body(body)
        };
        let key = PublicKey(device.verifying_key().to_bytes());
        let mut body =
            json!({"public_key": key.to_string(), "node_id": node, "idp_id": self.provider});
        let mut pause = ASK_DELAY_MAX;
        if !is_member && self.device_code {
            let provider = json!({"idp_id": self.provider.as_deref().unwrap_or_default()});
            let code = persist(&client, || post("device-code", provider.clone())).await?;
            let code: DeviceCode =
                serde_json::from_value(code).map_err(|_| lacks("a device code"))?;
            let (page, typed) =
                (code.verification_uri.escape_debug(), code.user_code.escape_debug());
            eprintln!("To enroll {node}, open {page} and enter {typed}");
            body["device_code"] = code.device_code.into();
            pause = Duration::from_secs(code.interval.max(1));
        } else if !is_member {
            self.add_proof(&mut body, application, &vouching_statement(org, app, &key, node))?;
        }
        let signed_now = || {
            let (mut body, now) = (body.clone(), unix_ms());
            let signature = device.sign(statement(Purpose::Enroll, org, app, now, node).as_bytes());
            body["timestamp_ms"] = now.into();
            body["signature"] = hex::encode(signature.to_bytes()).into();
            post("enroll", body)
        };
        loop {
            let answer = persist(&client, signed_now).await?;
            match answer["decision"].as_str() {
                Some("Pending") => tracing::warn!("enrollment is pending; retrying"),
                Some("SlowDown") => pause = pause.saturating_add(SLOW_DOWN),
                _ => return membership(&answer),
            }
            sleep(pause).await;
        }
    }

    fn add_proof(
        &self,
        body: &mut Value,
        application: &Application,
        statement: &str,
    ) -> Result<(), Failure> {
        if let Some(path) = &self.assertion {
            body["assertion"] = credential_files::assertion(path)?.into();
        } else if let Some(path) = &self.certificate {
            body["certificate"] = credential_files::certificates(path)?.into();
            let path = self.certificate_key.as_ref().unwrap_or(path);
            let key = pem::private_key(credential_files::text(path)?.as_bytes())
                .map_err(|why| unusable(path, why))?;
            let signature = prove_possession(&key, statement).map_err(|why| unusable(path, why))?;
            body["certificate_signature"] = hex::encode(signature).into();
        } else if !application.token.is_empty() {
            body["token"] = String::from_utf8_lossy(&application.token).into();
        }
        Ok(())
    }
}

/// Retries a call for as long as the gateway is unavailable or overloaded.
async fn persist(client: &Client, call: impl Fn() -> Call) -> Result<Value, CallError> {
    let mut delay = ASK_DELAY_MIN;
    loop {
        match client.call(call()).await {
            Err(
                error @ (CallError::Unreachable { .. }
                | CallError::Lost { .. }
                | CallError::Problem { status: 429 | 500.., .. }),
            ) => {
                tracing::warn!(%error, "failed to enroll; retrying");
            }
            decided => return decided.map(|answer| answer.body),
        }
        sleep(delay).await;
        delay = (delay * 2).min(ASK_DELAY_MAX);
    }
}

fn membership(answer: &Value) -> Result<Membership, Failure> {
    let field = |name: &str| answer[name].as_str().unwrap_or_default();
    let certificate = hex::decode(field("certificate"))
        .ok()
        .and_then(|bytes| MeshCertificate::decode(&bytes).ok());
    let certificate = certificate.ok_or_else(|| lacks("a certificate"))?;
    let mut secret = Zeroizing::new([0; 32]);
    hex::decode_to_slice(field("formation_secret"), secret.as_mut_slice())
        .map_err(|_| lacks("the formation's secret, which this formation doesn't share"))?;
    Ok((certificate, secret))
}

fn lacks(what: &str) -> Failure {
    Failure::new(
        Exit::Failed,
        format!("could not enroll: the gateway's response is missing {what}"),
    )
}
