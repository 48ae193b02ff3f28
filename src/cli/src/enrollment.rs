//! `enrollment`: reviews pending enrollment requests, and enrolls as a device.

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::{Arg, Args, Subcommand};
use ed25519_dalek::{SECRET_KEY_LENGTH, Signer, SigningKey};
use peat_gateway_api_types::statements::{Purpose, statement};
use peat_gateway_config::{Environment, Process, Secret, path_argument};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::private_file;
use peat_gateway_mesh::certificate::MeshCertificate;
use reqwest::Method;
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use super::certificate::hexadecimal;
use super::grant::{Grant, Tier};
use super::output::Column;
use super::{Call, Connection, Exit, Failure, output};

/// Arguments of `enrollment`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID
    #[arg(long, global = true)]
    org: Option<String>,
    /// Formation ID
    #[arg(long, global = true)]
    formation: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List pending and denied devices; without --formation, covers all formations
    List,
    /// Undo a denial, so that the request is pending again
    Reopen {
        /// Public key of the device, as shown by `list`
        #[arg(value_parser = hexadecimal)]
        public_key: String,
    },
    /// Approve a pending device
    Approve {
        /// Public key of the device, as shown by `list`
        #[arg(value_parser = hexadecimal)]
        public_key: String,
        /// Node ID of the device, as shown by `list`
        node: String,
        #[command(flatten)]
        grant: Grant,
    },
    /// Deny a pending device
    Deny {
        /// Public key of the device, as shown by `list`
        #[arg(value_parser = hexadecimal)]
        public_key: String,
        /// Reason, which is returned to the device
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Enroll as a device: send a signed request and print the JSON response, which is secret
    #[command(arg = bearer_token_file())]
    Request {
        /// Node ID that the device requests in the mesh
        node: String,
        /// File with the device's 32-byte key; created if it doesn't exist
        #[arg(long, value_name = "FILE", value_parser = path_argument())]
        key_file: PathBuf,
        /// File with an enrollment token
        #[arg(long = "token-file", value_name = "FILE", value_parser = path_argument())]
        enrollment_token_file: Option<PathBuf>,
        /// Requested tier, which is shown to the operator
        #[arg(long, value_enum)]
        tier: Option<Tier>,
    },
    /// Renew a device's certificate and update its certificate file
    Renew {
        /// File with the device's 32-byte key
        #[arg(long, value_name = "FILE", value_parser = path_argument())]
        key_file: PathBuf,
        /// File with the output of `request`
        #[arg(long, value_name = "FILE", value_parser = path_argument())]
        certificate_file: PathBuf,
    },
}

/// Replaces the global `--token-file` in `request`, which uses that name for the enrollment token. clap copies a global
/// option into every subcommand that has no option with its ID, and copies the value between options with the same ID.
fn bearer_token_file() -> Arg {
    Arg::new("token_file").long("bearer-token-file").value_parser(path_argument()).hide(true)
}

const COLUMNS: &[Column] = &[
    ("KEY", "/public_key"),
    ("DEVICE", "/node_id"),
    ("REQUESTED TIER", "/tier"),
    ("SOURCE", "/source"),
    ("REQUESTED", "/requested_at"),
    ("DENIED", "/denied"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable, or a key or token file is unusable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    if matches!(arguments.verb, Verb::List) && arguments.formation.is_none() {
        return super::overview::list(
            &session,
            Call::get(&["enrollments"]),
            arguments.org,
            COLUMNS,
        )
        .await;
    }
    let org = super::required_org(arguments.org.as_deref())?;
    let app = super::required_formation(arguments.formation.as_deref())?;
    let call = match arguments.verb {
        Verb::List => {
            let found = session
                .client
                .list(Call::get(&super::of_formation(org, app, &["enrollments"])))
                .await?;
            return Ok(output::write(&session.rows(COLUMNS, &found))?);
        }
        Verb::Approve { public_key, node, grant } => {
            let mut body = grant.fields();
            body.insert("node_id".into(), node.into());
            let path = super::of_formation(org, app, &["enrollments", &public_key, "approve"]);
            Call::new(Method::POST, &path).body(Value::Object(body))
        }
        Verb::Reopen { public_key } => Call::new(
            Method::POST,
            &super::of_formation(org, app, &["enrollments", &public_key, "reopen"]),
        ),
        Verb::Deny { public_key, reason } => {
            let path = super::of_formation(org, app, &["enrollments", &public_key, "deny"]);
            Call::new(Method::POST, &path).body(json!({"reason": reason}))
        }
        Verb::Request { node, key_file, enrollment_token_file, tier } => {
            let key = device_key(&key_file)?;
            let now = unix_ms();
            let signed = key.sign(statement(Purpose::Enroll, org, app, now, &node).as_bytes());
            let mut body = json!({
                "public_key": hex::encode(key.verifying_key().to_bytes()),
                "node_id": node,
                "timestamp_ms": now,
                "signature": hex::encode(signed.to_bytes()),
            });
            if let Some(tier) = tier {
                body["tier"] = tier.wire().into();
            }
            if let Some(file) = enrollment_token_file {
                body["token"] = enrollment_token(&file)?.first().into();
            }
            Call::new(Method::POST, &super::of_formation(org, app, &["enroll"])).body(body)
        }
        Verb::Renew { key_file, certificate_file } => {
            let key = existing_key(&key_file)?.ok_or_else(|| {
                let why = format!("the device key {} doesn't exist", key_file.display());
                Failure::new(Exit::Usage, why)
            })?;
            let kept = SavedEnrollment::read(&certificate_file)?;
            let path = super::of_formation(org, app, &["renew"]);
            let call = Call::new(Method::POST, &path).body(kept.renewal(&key, org, app)?);
            let renewed = session.client.call(call).await?.body;
            kept.take(&renewed)?;
            return Ok(output::write(&output::json(&renewed))?);
        }
    };
    let answer = session.client.call(call).await?.body;
    Ok(output::write(&output::json(&answer))?)
}

/// Reads an enrollment token.
fn enrollment_token(file: &Path) -> Result<Secret, Failure> {
    let unusable = |why: String| {
        Failure::new(Exit::Usage, format!("could not use the token in {}: {why}", file.display()))
    };
    let text = Process.read_file(file).map(Zeroizing::new);
    let text = text.map_err(|error| unusable(error.to_string()))?;
    Secret::saved(&text).map_err(|why| unusable(format!("it is {why}")))
}

/// The gateway's enrollment response, as saved by a device.
struct SavedEnrollment {
    file: PathBuf,
    answer: Map<String, Value>,
}

impl SavedEnrollment {
    fn read(file: &Path) -> Result<Self, Failure> {
        let failed = |why: String| {
            let why = format!("could not use the certificate in {}: {why}", file.display());
            Failure::new(Exit::Usage, why)
        };
        let text = Process.read_file(file).map(Zeroizing::new);
        let text = text.map_err(|error| failed(error.to_string()))?;
        let answer = serde_json::from_str(&text);
        let answer = answer.map_err(|_| failed("it isn't the output of `request`".to_owned()))?;
        Ok(Self { file: file.to_owned(), answer })
    }

    /// Returns the body of a renewal request, signed with the device's key.
    fn renewal(&self, key: &SigningKey, org: &str, app: &str) -> Result<Value, Failure> {
        let encoded = self.answer.get("certificate").and_then(Value::as_str).unwrap_or_default();
        let certificate = hex::decode(encoded).ok().and_then(|b| MeshCertificate::decode(&b).ok());
        let certificate = certificate.ok_or_else(|| {
            let why = format!("there is no certificate in {}", self.file.display());
            Failure::new(Exit::Usage, why)
        })?;
        let now = unix_ms();
        let text = statement(Purpose::Renew, org, app, now, &certificate.claims().node_id);
        Ok(json!({
            "certificate": encoded,
            "timestamp_ms": now,
            "signature": hex::encode(key.sign(text.as_bytes()).to_bytes()),
        }))
    }

    /// Updates the certificate fields in the file and preserves the others.
    fn take(mut self, renewed: &Value) -> Result<(), Failure> {
        for name in ["certificate", "expires_at", "renew_after"] {
            let new = renewed.get(name).cloned().unwrap_or_default();
            self.answer.insert(name.to_owned(), new);
        }
        let text = Zeroizing::new(output::json(&Value::Object(self.answer)));
        private_file::replace(&self.file, text.as_bytes()).map_err(|error| {
            let why = format!("could not write {}: {error}", self.file.display());
            Failure::new(Exit::Failed, why)
        })
    }
}

/// Reads a device's key. If there is none, generates one in a file that only its owner can read.
fn device_key(path: &Path) -> Result<SigningKey, Failure> {
    if let Some(key) = existing_key(path)? {
        return Ok(key);
    }
    let mut key = Zeroizing::new([0; SECRET_KEY_LENGTH]);
    getrandom::fill(key.as_mut_slice()).map_err(|error| unusable(path, &error.to_string()))?;
    let mut new = OpenOptions::new();
    new.write(true).create_new(true).mode(0o600);
    let written = new.open(path).and_then(|mut file| {
        file.write_all(key.as_slice())?;
        file.sync_all()
    });
    written.map_err(|error| unusable(path, &error.to_string()))?;
    Ok(SigningKey::from_bytes(&key))
}

/// Reads a device's key. Returns `None` if the file doesn't exist.
fn existing_key(path: &Path) -> Result<Option<SigningKey>, Failure> {
    match std::fs::read(path).map(Zeroizing::new) {
        Ok(bytes) => match bytes.as_slice().try_into() {
            Ok(key) => Ok(Some(SigningKey::from_bytes(key))),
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
            ("request n --key-file k --token-file e", "None", Some("e")),
            ("request n --key-file k --token-file e --token t", "None", Some("e")),
            ("--token-file b request n --key-file k", r#"Some("b")"#, None),
            ("--token-file b request n --key-file k --token-file e", r#"Some("b")"#, Some("e")),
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
