//! `formation`: manages formations, each of which is one mesh.

use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand, ValueEnum};
use peat_gateway_cluster::saved_text::decode;
use peat_gateway_config::{Process, path_argument};
use reqwest::Method;
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use super::confirm::{Confirm, affected_devices};
use super::output::Column;
use super::overview::DryRun;
use super::{Call, Connection, Exit, Failure, amount, output, peat_node};

/// Arguments of `formation`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Policy {
    Open,
    Controlled,
    Strict,
}

impl Policy {
    fn wire(self) -> &'static str {
        match self {
            Policy::Open => "Open",
            Policy::Controlled => "Controlled",
            Policy::Strict => "Strict",
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Access {
    Automatic,
    Certified,
    Secret,
}

impl Access {
    fn wire(self) -> &'static str {
        match self {
            Access::Automatic => "automatic",
            Access::Certified => "certified",
            Access::Secret => "secret",
        }
    }
}

#[derive(Args, Debug)]
struct Target {
    /// Formation ID
    app: String,
    /// Fail unless the current revision matches
    #[arg(long, value_name = "REVISION")]
    if_match: Option<u64>,
}

// A formation's enrollment settings. A doc comment would become the help of every subcommand that uses them.
#[derive(Args, Debug)]
struct Enrollment {
    /// Certificate lifetime, such as 30d or 12h; 0 means no expiry. Defaults to 30 days for a new formation
    #[arg(long, value_name = "TIME", value_parser = amount::days)]
    valid_for: Option<u64>,
    /// Whether enrolled devices receive the formation's secret, which is required to join the mesh. Defaults
    /// to true for a new formation
    #[arg(long, value_name = "BOOL")]
    shares_secret: Option<bool>,
    /// Which devices the gateway accepts changes from. By default, any device with the secret until the
    /// formation has certified a device; after that, new devices need a certificate. `certified`: all devices
    /// need one. `secret`: none do. Revoked devices are always rejected
    #[arg(long, value_enum)]
    mesh_access: Option<Access>,
}

impl Enrollment {
    fn is_given(&self) -> bool {
        self.valid_for.is_some() || self.shares_secret.is_some() || self.mesh_access.is_some()
    }

    /// Returns the specified options as API fields. Omitted settings are left unchanged.
    fn body(&self) -> Value {
        let given = [
            ("certificate_validity_ms", self.valid_for.map(Value::from)),
            ("shares_secret", self.shares_secret.map(Value::from)),
            ("mesh_access", self.mesh_access.map(|access| access.wire().into())),
        ];
        let given = given.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        Value::Object(given.collect())
    }
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create a formation with its root of trust
    Create {
        /// Formation ID: 1-128 letters, digits, '_' and '-'; can't be changed later
        app: String,
        /// Enrollment policy, which determines what a device needs to enroll
        #[arg(long, value_enum, default_value = "controlled")]
        policy: Policy,
        /// Device to dial, as `host:port` or `name@host:port`; can be repeated
        #[arg(long = "peer", value_name = "ADDRESS", value_delimiter = ',')]
        peers: Vec<String>,
        #[command(flatten)]
        enrollment: Enrollment,
        /// Take over the mesh whose genesis is in this file, either raw or as stored by an earlier single-node
        /// gateway
        #[arg(long, value_name = "FILE", value_parser = path_argument())]
        genesis_file: Option<PathBuf>,
        /// Attach an existing peat-node mesh: a file with its base64 shared key, peat-node's environment
        /// file, or - for stdin
        #[arg(long, value_name = "FILE", value_parser = path_argument(), conflicts_with = "genesis_file")]
        shared_key_file: Option<PathBuf>,
        /// The devices' app ID, if it differs from the formation's ID
        #[arg(long, value_name = "ID", requires = "shared_key_file")]
        device_app_id: Option<String>,
    },
    /// List the organization's formations
    List,
    /// Show a formation
    Get {
        /// Formation ID
        app: String,
    },
    /// Update a formation; omitted settings are left unchanged
    Update {
        #[command(flatten)]
        target: Target,
        /// Enrollment policy, which determines what a device needs to enroll
        #[arg(long, value_enum)]
        policy: Option<Policy>,
        /// Devices to dial; replaces the current list
        #[arg(long = "peer", value_name = "ADDRESS", value_delimiter = ',')]
        peers: Option<Vec<String>>,
        #[command(flatten)]
        enrollment: Enrollment,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Stop observing a formation's mesh
    Suspend {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Resume observing a suspended formation's mesh
    Resume(Target),
    /// Delete a formation with its root of trust, devices and documents
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        dry_run: DryRun,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Show whether content is missing, why, and how to fix it. Without --org, covers all organizations
    Completeness {
        /// Only this formation
        app: Option<String>,
    },
    /// List the devices that the gateway has seen
    Peers {
        /// Formation ID
        app: String,
    },
    /// Print the gateway's endpoint ID in the mesh, for `mesh-node --enroll`
    Gateway {
        /// Formation ID
        app: String,
    },
    /// Print the secret credentials that admit a device to the mesh, for `mesh-node --credentials` or peat-node
    Credentials {
        /// Formation ID
        app: String,
        #[command(flatten)]
        settings: peat_node::Settings,
    },
}

const COLUMNS: &[Column] = &[
    ("FORMATION", "/app_id"),
    ("MESH", "/mesh_id"),
    ("POLICY", "/enrollment_policy"),
    ("STATUS", "/status"),
    ("DOCUMENTS", "/documents"),
    ("STATIC PEERS", "/static_peers"),
    ("CREATED", "/created_at"),
    ("REVISION", "/revision"),
];

/// Additional fields shown for a single formation.
const DETAIL_COLUMNS: &[Column] = &[
    ("MESH PORT", "/mesh_port"),
    ("MESH ADDRESSES", "/mesh_addresses"),
    ("CERTIFICATE LIFETIME", "/enrollment/certificate_validity_ms"),
    ("SHARES SECRET", "/enrollment/shares_secret"),
    ("MESH ACCESS", "/enrollment/mesh_access"),
];

const PEER_COLUMNS: &[Column] = &[
    ("DEVICE", "/peer_id"),
    ("ADDRESSES", "/addresses"),
    ("LAST SEEN", "/last_seen"),
    ("LAG (DOCUMENTS)", "/documents_behind"),
    ("NODE", "/node_id"),
    ("CONNECTED SINCE", "/connected_since"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    if let Verb::Completeness { app } = &arguments.verb {
        return super::completeness::show(&session, arguments.org.as_deref(), app.as_deref()).await;
    }
    let org = super::required_org(arguments.org.as_deref())?;
    let all = ["orgs", org, "formations"];
    let patch = |target: &Target, body: Value| {
        Call::new(Method::PATCH, &["orgs", org, "formations", &target.app])
            .body(body)
            .revision(target.if_match)
    };
    let order = |target: &Target, verb: &str| {
        Call::new(Method::POST, &["orgs", org, "formations", &target.app, verb])
            .revision(target.if_match)
    };
    let call = match arguments.verb {
        Verb::List => {
            let formations = session.client.list(Call::get(&all)).await?;
            return Ok(output::write(&session.rows(COLUMNS, &formations))?);
        }
        Verb::Completeness { .. } => {
            unreachable!("handled above, because it needs no organization")
        }
        Verb::Peers { app } => {
            let call = Call::get(&["orgs", org, "formations", &app, "peers"]);
            let peers = session.client.list(call).await?;
            return Ok(output::write(&session.rows(PEER_COLUMNS, &peers))?);
        }
        Verb::Gateway { app } => {
            let call = Call::get(&["orgs", org, "formations", &app, "credentials"]);
            let body = session.client.call(call).await?.body;
            let id = body.get("gateway_id").and_then(Value::as_str).unwrap_or_default();
            let text = match session.format {
                output::Format::Table => format!("{id}\n"),
                output::Format::Json => output::json(&json!({"gateway_id": id})),
            };
            return Ok(output::write(&text)?);
        }
        Verb::Credentials { app, settings } => {
            let call = Call::get(&["orgs", org, "formations", &app, "credentials"]);
            let body = session.client.call(call).await?.body;
            if let Some(format) = settings.peat_node {
                return Ok(output::write(&settings.render(format, &body)?)?);
            }
            let text = match (session.format, body.get("credentials").and_then(Value::as_str)) {
                (output::Format::Table, Some(credentials)) => format!("{credentials}\n"),
                _ => output::json(&body),
            };
            return Ok(output::write(&text)?);
        }
        Verb::Delete { target, dry_run, confirm } => {
            let call = Call::new(Method::DELETE, &["orgs", org, "formations", &target.app])
                .revision(target.if_match);
            return dry_run.delete_confirmed(&session, call, &confirm).await;
        }
        Verb::Create {
            app,
            policy,
            peers,
            enrollment,
            genesis_file,
            shared_key_file,
            device_app_id,
        } => {
            let mut body = json!({"app_id": app, "enrollment_policy": policy.wire()});
            if !peers.is_empty() {
                body["static_peers"] = peers.into();
            }
            if enrollment.is_given() {
                body["enrollment"] = enrollment.body();
            }
            if let Some(path) = genesis_file {
                body["genesis"] = read_genesis(&path)?.into();
            }
            if let Some(path) = shared_key_file {
                body["shared_key"] = peat_node::read_shared_key(&path)?.as_str().into();
                body["device_app_id"] = device_app_id.into();
            }
            Call::new(Method::POST, &all).body(body)
        }
        Verb::Get { app } => Call::get(&["orgs", org, "formations", &app]),
        Verb::Update { target, policy, peers, enrollment, confirm } => {
            let mut body = Map::new();
            if let Some(policy) = policy {
                body.insert("enrollment_policy".into(), policy.wire().into());
            }
            if let Some(peers) = peers {
                body.insert("static_peers".into(), peers.into());
            }
            if enrollment.is_given() {
                body.insert("enrollment".into(), enrollment.body());
            }
            if let Some(access) = enrollment.mesh_access {
                let preview =
                    affected_devices(org, &target.app).query("mesh_access", access.wire());
                if confirm.preview(&session, preview).await? {
                    body.insert("disconnect_devices".into(), true.into());
                }
            }
            patch(&target, body.into())
        }
        Verb::Suspend { target, confirm } => {
            confirm.preview(&session, affected_devices(org, &target.app)).await?;
            order(&target, "suspend")
        }
        Verb::Resume(target) => order(&target, "resume"),
    };
    let formation = session.client.call(call).await?.body;
    let columns = [COLUMNS, DETAIL_COLUMNS].concat();
    Ok(output::write(&session.record(&columns, &formation))?)
}

/// Reads a genesis file and encodes it for the API.
fn read_genesis(path: &Path) -> Result<String, Failure> {
    let bytes = std::fs::read(path).map(Zeroizing::new).map_err(|error| {
        Failure::new(Exit::Usage, format!("could not read {}: {error}", path.display()))
    })?;
    Ok(encode_genesis(&bytes))
}

/// Encodes a genesis for the API. The file may contain raw bytes, or base64 wrapped at any line length.
fn encode_genesis(file: &[u8]) -> String {
    let text = decode(file).unwrap_or_default();
    let encoded: String = text.split_ascii_whitespace().collect();
    match !encoded.is_empty() && STANDARD.decode(&encoded).is_ok() {
        true => encoded,
        false => STANDARD.encode(file),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn genesis_is_read_from_raw_bytes_and_from_wrapped_base64() {
        let genesis = [b"PENV\x01".as_slice(), &[7; 90]].concat();
        let encoded = STANDARD.encode(&genesis);
        let (first, rest) = encoded.split_at(76);
        // As `psql` and `base64` write it.
        let in_lines = format!("{first}\n{rest}\n");
        let marked = format!("\u{feff}{first}\r\n{rest}\r\n");
        for file in [&*genesis, encoded.as_bytes(), in_lines.as_bytes(), marked.as_bytes()] {
            assert_eq!(encode_genesis(file), encoded);
        }
    }

    #[test]
    fn only_specified_settings_are_sent() {
        let named = Enrollment {
            valid_for: None,
            shares_secret: Some(false),
            mesh_access: Some(Access::Secret),
        };
        assert_eq!(named.body(), json!({"shares_secret": false, "mesh_access": "secret"}));
    }
}
