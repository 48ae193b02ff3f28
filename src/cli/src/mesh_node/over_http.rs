//! Enrollment through the gateway's HTTP API, which accepts credentials that the mesh protocol can't carry.

use std::path::PathBuf;
use std::time::Duration;

use crate::console::credential_files::{self, read_ca_bundle, unusable};
use crate::console::plain_http::check_transport;
use crate::console::{Exit, Failure, required_org};
use clap::Args;
use peat_gateway_api_types::statements::{Purpose, attestation_statement, statement};
use peat_gateway_api_types::{
    Decision, DeviceEnrollmentForm, EnrollBody, EnrolledView, MeshGateway,
};
use peat_gateway_client::{Client, Error, Request, requests};
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::environment::Process;
use peat_gateway_host::pem;
use peat_gateway_identity::certificate::prove_possession;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::enrollment::Application;
use peat_gateway_state::ids::PublicKey;
use serde::de::DeserializeOwned;
use tokio::time::sleep;
use zeroize::Zeroizing;

use super::enrolling::{Membership, RETRY_DELAY_MAX, retry_delays};

/// Added to the polling interval when the provider returns `slow_down` (RFC 8628 §3.5).
const SLOW_DOWN: Duration = Duration::from_secs(5);

/// The API's address, and the credential with which the node enrolls.
#[derive(Args, Debug)]
#[group(conflicts_with_all = ["enroll", "credentials", "joining"])]
pub(super) struct HttpEnrollment {
    /// Enroll through the HTTP API at these comma-separated node URLs, which report the mesh and the
    /// gateway's address in it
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
    pub(super) fn waits_for_user(&self) -> bool {
        self.device_code
    }

    /// Returns the formation `app` as `ORG/FORMATION`, if the node enrolls over HTTP.
    pub(super) fn qualified(&self, app: &str) -> Option<String> {
        self.org.as_ref().map(|org| format!("{org}/{app}"))
    }

    /// Retries until there is a decision. A node whose certificate is still valid renews it without a credential.
    pub(super) async fn enroll(
        &self,
        app: &str,
        application: &Application,
        device: &KeyPair,
        is_member: bool,
    ) -> Result<(Membership, Option<MeshGateway>), Failure> {
        let ca_bundle = self.ca.as_deref().map(read_ca_bundle).transpose()?;
        let http = peat_gateway_net::builder(ca_bundle)
            .map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
        // Every attempt needs a new signature, so the client must not retry by itself.
        let client = Client::builder(&self.enroll_url).http(http).retries(0).build()?;
        // The response can have the formation's secret, even if the request has no credential.
        check_transport(&client, &Process)?;
        let org = required_org(self.org.as_deref())?;
        let node = application.node_id.as_str();
        let key = PublicKey(device.public_key());
        let mut body = EnrollBody {
            public_key: key.to_string(),
            node_id: node.to_owned(),
            idp_id: self.provider.clone(),
            ..EnrollBody::default()
        };
        let mut poll_interval = RETRY_DELAY_MAX;
        if !is_member && self.device_code {
            let form = DeviceEnrollmentForm { idp_id: self.provider.clone().unwrap_or_default() };
            let code =
                send_with_retries(&client, || requests::begin_device_enrollment(org, app, &form))
                    .await?;
            let page = code.verification_uri.escape_debug();
            let typed = code.user_code.escape_debug();
            eprintln!("To enroll {node}, open {page} and enter {typed}");
            body.device_code = Some(code.device_code);
            poll_interval = Duration::from_secs(code.interval.max(1));
        } else if !is_member {
            self.add_credential(
                &mut body,
                application,
                &attestation_statement(org, app, &key, node),
            )?;
        }
        let signed_now = || {
            let timestamp_ms = unix_ms();
            let signed = statement(Purpose::Enroll, org, app, timestamp_ms, node);
            let signature = hex::encode(device.sign(signed.as_bytes()));
            requests::enroll(org, app, &EnrollBody { timestamp_ms, signature, ..body.clone() })
        };
        loop {
            let response = send_with_retries(&client, signed_now).await?;
            match response.decision {
                Decision::Pending => tracing::warn!("enrollment is pending; retrying"),
                Decision::SlowDown => poll_interval = poll_interval.saturating_add(SLOW_DOWN),
                Decision::Approved(_) => {
                    let gateway = response.gateway.clone();
                    return Ok((membership(response)?, gateway));
                }
            }
            sleep(poll_interval).await;
        }
    }

    fn add_credential(
        &self,
        body: &mut EnrollBody,
        application: &Application,
        statement: &str,
    ) -> Result<(), Failure> {
        if let Some(path) = &self.assertion {
            body.assertion = Some(credential_files::assertion(path)?);
        } else if let Some(path) = &self.certificate {
            body.certificate = Some(credential_files::certificates(path)?);
            let path = self.certificate_key.as_ref().unwrap_or(path);
            let key = pem::parse_private_key(credential_files::text(path)?.as_bytes())
                .map_err(|why| unusable(path, why))?;
            let signature = prove_possession(&key, statement).map_err(|why| unusable(path, why))?;
            body.certificate_signature = Some(hex::encode(signature));
        } else if !application.token.is_empty() {
            body.token = Some(String::from_utf8_lossy(&application.token).into_owned());
        }
        Ok(())
    }
}

/// Retries a request for as long as the gateway is unavailable or overloaded.
async fn send_with_retries<T: DeserializeOwned>(
    client: &Client,
    request: impl Fn() -> Request<T>,
) -> Result<T, Error> {
    let mut delays = retry_delays();
    loop {
        match client.call(request()).await {
            Err(
                error @ (Error::Unreachable { .. }
                | Error::Lost { .. }
                | Error::Problem { status: 429 | 500.., .. }),
            ) => {
                tracing::warn!(%error, "failed to enroll; retrying");
            }
            result => return result,
        }
        sleep(delays.next().unwrap_or(RETRY_DELAY_MAX)).await;
    }
}

fn membership(response: EnrolledView) -> Result<Membership, Failure> {
    let certificate = hex::decode(response.certificate.unwrap_or_default())
        .ok()
        .and_then(|bytes| MeshCertificate::decode(&bytes).ok());
    let certificate = certificate.ok_or_else(|| missing_field("a certificate"))?;
    let mut secret = Zeroizing::new([0; 32]);
    hex::decode_to_slice(response.formation_secret.unwrap_or_default(), secret.as_mut_slice())
        .map_err(|_| missing_field("the formation's secret, which this formation doesn't share"))?;
    Ok((certificate, secret))
}

fn missing_field(what: &str) -> Failure {
    Failure::new(
        Exit::Failed,
        format!("could not enroll: the gateway's response is missing {what}"),
    )
}
