//! `enrollment`: reviews pending enrollment requests, and enrolls as a device.

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::console::plain_http::check_transport;
use clap::{Arg, Args, Subcommand};
use peat_gateway_api_types::query::ScopeQuery;
use peat_gateway_api_types::statements::{Purpose, statement};
use peat_gateway_api_types::{
    ApprovalBody, CertificateView, DenialBody, EnrollBody, EnrolledView, EnrollmentRequestView,
    InboxEntry, RenewBody, TierName,
};
use peat_gateway_client::requests;
use peat_gateway_config::{Environment, Process, Secret, path_argument};
use peat_gateway_crypto::{ed25519, random};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::limited_read::{self, SETTINGS_BYTES_MAX};
use peat_gateway_host::private_file;
use peat_gateway_mesh::certificate::MeshCertificate;
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::fields::{columns, field};
use super::grant::{self, Grant};
use super::hexadecimal::hexadecimal;
use super::input::json_problem;
use super::leading::{self, FormationArgument, FormationFilter};
use super::output::Column;
use super::{Connection, Exit, Failure, output};

/// Arguments of `enrollment`.
#[derive(Args, Debug)]
#[command(arg = leading::formation_before_subcommand())]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID or display name [default: the context's]
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List pending and denied devices; without a formation, covers all formations
    List(FormationFilter),
    /// Undo a denial, so that the request is pending again
    Reopen {
        #[command(flatten)]
        target: FormationArgument<Device>,
    },
    /// Approve a pending device
    Approve {
        #[command(flatten)]
        target: FormationArgument<Applicant>,
        #[command(flatten)]
        grant: Grant,
    },
    /// Deny a pending device
    Deny {
        #[command(flatten)]
        target: FormationArgument<Device>,
        /// Reason, which is returned to the device
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Create a single-use token, or a certificate, for each device in a CSV file
    Import(super::import::Arguments),
    /// Enroll as a device: send a signed request and print the JSON response, which is secret
    #[command(arg = bearer_token_file())]
    Request {
        #[command(flatten)]
        target: FormationArgument<RequestedNode>,
        /// File with the device's 32-byte key; created if it doesn't exist
        #[arg(long, value_name = "FILE", value_parser = path_argument())]
        key_file: PathBuf,
        /// File with an enrollment token
        #[arg(long = "token-file", value_name = "FILE", value_parser = path_argument())]
        enrollment_token_file: Option<PathBuf>,
        /// Requested tier, which is shown to the operator
        #[arg(long, value_parser = grant::tier())]
        tier: Option<TierName>,
    },
    /// Renew a device's certificate and update its certificate file
    #[command(mut_arg(
        leading::FIRST,
        leading::help("Formation ID; required unless you pass --formation")
    ))]
    Renew {
        #[command(flatten)]
        formation: FormationFilter,
        /// File with the device's 32-byte key
        #[arg(long, value_name = "FILE", value_parser = path_argument())]
        key_file: PathBuf,
        /// File with the output of `request`
        #[arg(long, value_name = "FILE", value_parser = path_argument())]
        certificate_file: PathBuf,
    },
}

impl Verb {
    fn formation(&self) -> Option<String> {
        match self {
            Self::List(formation) | Self::Renew { formation, .. } => formation.0.clone(),
            Self::Reopen { target } | Self::Deny { target, .. } => Some(target.id()),
            Self::Approve { target, .. } => Some(target.id()),
            Self::Import(import) => Some(import.target.id()),
            Self::Request { target, .. } => Some(target.id()),
        }
    }
}

#[derive(Args, Debug)]
struct Device {
    /// Public key or node ID of the device, as shown by `list`
    device: String,
}

#[derive(Args, Debug)]
struct Applicant {
    /// Public key of the device, as shown by `list`
    #[arg(value_parser = hexadecimal)]
    public_key: String,
    /// Node ID of the device, as shown by `list`
    node: String,
}

#[derive(Args, Debug)]
struct RequestedNode {
    /// Node ID that the device requests in the mesh
    node: String,
}

/// Replaces the global `--token-file` in `request`, which uses that name for the enrollment token. clap copies a global
/// option into every subcommand that has no option with its ID, and copies the value between options with the same ID.
fn bearer_token_file() -> Arg {
    Arg::new("token_file").long("bearer-token-file").value_parser(path_argument()).hide(true)
}

const COLUMNS: &[Column] = columns! { EnrollmentRequestView:
    ("KEY", public_key),
    ("DEVICE", node_id),
    ("REQUESTED TIER", tier),
    ("SOURCE", source),
    ("REQUESTED", requested_at),
    ("DENIED", denied),
};

/// The leading columns of a list that spans formations.
const SCOPE_COLUMNS: &[Column] = columns! { InboxEntry: ("ORG", org_id), ("FORMATION", app_id) };

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable, or a key or token file is unusable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let formation = arguments.verb.formation();
    if matches!(arguments.verb, Verb::List(_)) && formation.is_none() {
        let scope = ScopeQuery { org_id: context.optional_org(arguments.org).await?, app_id: None };
        let request = requests::list_all_enrollments().query(&scope);
        return context.list(request, &[SCOPE_COLUMNS, COLUMNS].concat()).await;
    }
    let client = &context.client;
    let org = &*context.org(arguments.org).await?;
    let app = super::required_formation(formation.as_deref())?;
    let response = match arguments.verb {
        Verb::List(_) => {
            return context.list(requests::list_enrollment_requests(org, app), COLUMNS).await;
        }
        Verb::Import(import) => return super::import::run(&context, org, app, import).await,
        Verb::Approve { target, grant } => {
            let Applicant { public_key, node } = target.operands;
            let body = ApprovalBody {
                node_id: node,
                tier: Some(grant.tier),
                permissions: grant.permission_bits(),
                certificate_validity_ms: grant.valid_for,
            };
            client
                .send(requests::approve_enrollment(org, app, public_key, &body))
                .await?
                .into_json()
        }
        Verb::Reopen { target } => {
            let public_key = context.requested_key(org, app, &target.operands.device).await?;
            client.send(requests::reopen_enrollment(org, app, public_key)).await?.into_json()
        }
        Verb::Deny { target, reason } => {
            let public_key = context.requested_key(org, app, &target.operands.device).await?;
            let request = requests::deny_enrollment(org, app, public_key, &DenialBody { reason });
            client.send(request).await?.into_json()
        }
        Verb::Request { target, key_file, enrollment_token_file, tier } => {
            let RequestedNode { node } = target.operands;
            let key = device_key(&key_file)?;
            let token = enrollment_token_file.as_deref().map(enrollment_token).transpose()?;
            if token.is_some() {
                check_transport(client, &Process)?;
            }
            let now = unix_ms();
            let signed = key.sign(statement(Purpose::Enroll, org, app, now, &node).as_bytes());
            let body = EnrollBody {
                token: token.map(|token| token.first().to_owned()),
                public_key: hex::encode(key.public_key()),
                node_id: node,
                tier,
                timestamp_ms: now,
                signature: hex::encode(signed),
                ..Default::default()
            };
            client.send(requests::enroll(org, app, &body)).await?.into_json()
        }
        Verb::Renew { key_file, certificate_file, .. } => {
            let key = existing_key(&key_file)?.ok_or_else(|| {
                let why = format!("the device key {} doesn't exist", key_file.display());
                Failure::new(Exit::Usage, why)
            })?;
            let saved = SavedEnrollment::read(&certificate_file)?;
            let request = requests::renew_certificate(org, app, &saved.renewal(&key, org, app)?);
            let renewed = client.send(request).await?.into_json();
            saved.update(&renewed)?;
            renewed
        }
    };
    Ok(output::write(&output::json(&response))?)
}

/// Reads an enrollment token.
fn enrollment_token(file: &Path) -> Result<Secret, Failure> {
    let unusable = |why: String| {
        Failure::new(Exit::Usage, format!("could not use the token in {}: {why}", file.display()))
    };
    let text = Process.read_file(file).map(Zeroizing::new);
    let text = text.map_err(|error| unusable(error.to_string()))?;
    Secret::parse(&text).map_err(|why| unusable(format!("it is {why}")))
}

/// The gateway's enrollment response, as saved by a device.
struct SavedEnrollment {
    file: PathBuf,
    response: Map<String, Value>,
}

impl SavedEnrollment {
    fn read(file: &Path) -> Result<Self, Failure> {
        let failed = |why: String| {
            let why = format!("could not use the certificate in {}: {why}", file.display());
            Failure::new(Exit::Usage, why)
        };
        let text = Process.read_file(file).map(Zeroizing::new);
        let text = text.map_err(|error| failed(error.to_string()))?;
        let response = serde_json::from_str(&text);
        let response = response.map_err(|error| {
            failed(format!("it isn't the output of `request`: {}", json_problem(&error)))
        })?;
        Ok(Self { file: file.to_owned(), response })
    }

    /// Returns the body of a renewal request, signed with the device's key.
    fn renewal(&self, key: &ed25519::KeyPair, org: &str, app: &str) -> Result<RenewBody, Failure> {
        let encoded = self.response.get(field!(EnrolledView: certificate).name());
        let encoded = encoded.and_then(Value::as_str).unwrap_or_default();
        let certificate = hex::decode(encoded).ok().and_then(|b| MeshCertificate::decode(&b).ok());
        let certificate = certificate.ok_or_else(|| {
            let why = format!("there is no certificate in {}", self.file.display());
            Failure::new(Exit::Usage, why)
        })?;
        let now = unix_ms();
        let text = statement(Purpose::Renew, org, app, now, &certificate.claims().node_id);
        Ok(RenewBody {
            certificate: encoded.to_owned(),
            timestamp_ms: now,
            signature: hex::encode(key.sign(text.as_bytes())),
        })
    }

    /// Updates the certificate and the credentials in the file and preserves the others.
    fn update(mut self, renewed: &Value) -> Result<(), Failure> {
        for (name, value) in [
            (
                field!(EnrolledView: certificate).name(),
                field!(CertificateView: certificate).json(renewed),
            ),
            (
                field!(EnrolledView: expires_at).name(),
                field!(CertificateView: expires_at).json(renewed),
            ),
            (
                field!(EnrolledView: renew_after).name(),
                field!(CertificateView: renew_after).json(renewed),
            ),
        ] {
            self.response.insert(name.to_owned(), value.clone());
        }
        // The response has these only after a rotation.
        for name in [
            field!(EnrolledView: authority_public_key).name(),
            field!(EnrolledView: formation_secret).name(),
            field!(EnrolledView: gateway).name(),
        ] {
            self.response.extend(renewed.get(name).map(|value| (name.to_owned(), value.clone())));
        }
        let text = Zeroizing::new(output::json(&Value::Object(self.response)));
        private_file::replace(&self.file, text.as_bytes()).map_err(|error| {
            let why = format!("could not write {}: {error}", self.file.display());
            Failure::new(Exit::Failed, why)
        })
    }
}

/// Reads a device's key. If there is none, generates one in a file that only its owner can read.
fn device_key(path: &Path) -> Result<ed25519::KeyPair, Failure> {
    if let Some(key) = existing_key(path)? {
        return Ok(key);
    }
    let mut key = Zeroizing::new([0; ed25519::SEED_BYTES]);
    random::fill(key.as_mut_slice()).map_err(|error| unusable(path, &error.to_string()))?;
    let mut new = OpenOptions::new();
    new.write(true).create_new(true).mode(0o600);
    let written = new.open(path).and_then(|mut file| {
        file.write_all(key.as_slice())?;
        file.sync_all()
    });
    written.map_err(|error| unusable(path, &error.to_string()))?;
    Ok(ed25519::KeyPair::from_seed(&key))
}

/// Reads a device's key. Returns `None` if the file doesn't exist.
fn existing_key(path: &Path) -> Result<Option<ed25519::KeyPair>, Failure> {
    match limited_read::file(path, SETTINGS_BYTES_MAX).map(Zeroizing::new) {
        Ok(bytes) => match bytes.as_slice().try_into() {
            Ok(key) => Ok(Some(ed25519::KeyPair::from_seed(key))),
            Err(_) => Err(unusable(path, &format!("it has {} bytes, not 32", bytes.len()))),
        },
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unusable(path, &error.to_string())),
    }
}

fn unusable(path: &Path, why: &str) -> Failure {
    let detail = format!("could not use the device key {}: {why}", path.display());
    Failure::new(Exit::Usage, detail)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Command;
    use crate::tests::parse;

    /// Both options had the same ID, so each token was also sent as the other.
    #[test]
    fn enrollment_token_and_bearer_token_are_separate() {
        for (line, bearer, enrollment) in [
            ("request f n --key-file k --token-file e", "None", Some("e")),
            ("request f n --key-file k --token-file e --token t", "None", Some("e")),
            ("--token-file b request f n --key-file k", r#"Some("b")"#, None),
            ("--token-file b request f n --key-file k --token-file e", r#"Some("b")"#, Some("e")),
        ] {
            let Command::Enrollment(Arguments {
                connection,
                verb: Verb::Request { enrollment_token_file, .. },
                ..
            }) = parse(&format!("enrollment {line}"))
            else {
                panic!("{line} is another command");
            };
            assert_eq!(enrollment_token_file, enrollment.map(PathBuf::from), "{line}");
            assert!(format!("{connection:?}").contains(&format!("token_file: {bearer}")), "{line}");
        }
    }
}
