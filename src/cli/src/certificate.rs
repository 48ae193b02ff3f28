//! `certificate`: the certificates that admit devices to a formation's mesh.

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::{Value, json};

use super::confirm::{Confirm, affected_devices};
use super::grant::Grant;
use super::output::Column;
use super::{Call, Connection, Failure, Session, amount, output};

/// Arguments of `certificate`.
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

/// Parses hexadecimal as other tools print it: in uppercase, in groups, or with a `0x` prefix.
pub(super) fn hexadecimal(text: &str) -> Result<String, String> {
    let text = text.trim().trim_start_matches("0x").to_ascii_lowercase();
    let digits: String =
        text.chars().filter(|c| !c.is_whitespace() && !":-".contains(*c)).collect();
    match digits.chars().all(|digit| digit.is_ascii_hexdigit()) {
        true => Ok(digits),
        false => Err("it contains non-hexadecimal characters".to_owned()),
    }
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List certificates; without --formation, covers all formations
    List {
        /// Only valid certificates that expire within this time, such as 7d or 12h
        #[arg(long, value_name = "TIME", value_parser = amount::days)]
        expiring_within: Option<u64>,
    },
    /// Show a device's latest certificate
    Get {
        /// Node ID of the device
        node: String,
    },
    /// Issue a certificate for a key, or reissue it with different permissions
    Issue {
        /// Node ID of the device
        node: String,
        /// Ed25519 public key of the device, as 64 hexadecimal digits
        #[arg(long, value_parser = hexadecimal)]
        public_key: String,
        #[command(flatten)]
        grant: Grant,
    },
    /// Certify devices that can't enroll, such as peat-node. Without --valid-for, the certificates don't expire
    Certify {
        /// The devices' node IDs, from which their keys are derived
        #[arg(required_unless_present = "connected")]
        nodes: Vec<String>,
        /// Also certify every connected device that has no valid certificate, as `device-` and the start of its key
        #[arg(long)]
        connected: bool,
        #[command(flatten)]
        grant: Grant,
    },
    /// Register a certificate signed by a device that has permission to enroll others
    Register {
        /// The certificate in hexadecimal
        #[arg(value_parser = hexadecimal)]
        certificate: String,
    },
    /// Revoke a device's certificate, and permanently revoke its key
    Revoke {
        /// Node ID of the device
        node: String,
        /// Reason to store with the revocation
        #[arg(long, default_value = "")]
        reason: String,
        /// Also revoke the certificates that the device signed, transitively
        #[arg(long)]
        eject: bool,
        /// Key to revoke, if the node ID has had several keys; `revocations` lists them
        #[arg(long, value_name = "KEY", value_parser = hexadecimal)]
        public_key: Option<String>,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// List revoked keys
    Revocations,
}

const COLUMNS: &[Column] = &[
    ("DEVICE", "/peer_id"),
    ("KEY", "/fingerprint"),
    ("TIER", "/tier"),
    ("PERMISSIONS", "/permissions"),
    ("GENERATION", "/generation"),
    ("EXPIRES", "/expires_at"),
    ("REVOKED", "/revoked"),
    ("ADMITTED BY", "/grounds"),
    ("ISSUED BY", "/issued_by"),
];

const REVOKED_COLUMNS: &[Column] = &[
    ("DEVICE", "/peer_id"),
    ("KEY", "/public_key"),
    ("REVOKED", "/revoked_at"),
    ("OTHERS REVOKED", "/others"),
];

const REVOCATION_COLUMNS: &[Column] = &[
    ("KEY", "/public_key"),
    ("DEVICE", "/node_id"),
    ("REVOKED", "/revoked_at"),
    ("REVOKED BY", "/revoked_by"),
    ("EJECTED WITH", "/ejected_with"),
    ("REASON", "/reason"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    if let (Verb::List { expiring_within }, None) = (&arguments.verb, &arguments.formation) {
        let call = super::overview::with(
            Call::get(&["certificates"]),
            "expiring_within_ms",
            *expiring_within,
        );
        return super::overview::list(&session, call, arguments.org, COLUMNS).await;
    }
    let org = super::required_org(arguments.org.as_deref())?;
    let app = super::required_formation(arguments.formation.as_deref())?;
    let call = match arguments.verb {
        Verb::List { expiring_within } => {
            let mut call = Call::get(&super::of_formation(org, app, &["certificates"]));
            if let Some(within) = expiring_within {
                call = call.query("expiring_within_ms", within);
            }
            let found = session.client.list(call).await?;
            return Ok(output::write(&session.rows(COLUMNS, &found))?);
        }
        Verb::Revocations => {
            let found = session
                .client
                .list(Call::get(&super::of_formation(org, app, &["revocations"])))
                .await?;
            return Ok(output::write(&session.rows(REVOCATION_COLUMNS, &found))?);
        }
        Verb::Get { node } => Call::get(&super::of_formation(org, app, &["certificates", &node])),
        Verb::Issue { node, public_key, grant } => {
            let mut body = grant.fields();
            body.insert("node_id".into(), node.into());
            body.insert("public_key".into(), public_key.into());
            Call::new(Method::POST, &super::of_formation(org, app, &["certificates"]))
                .body(Value::Object(body))
        }
        Verb::Certify { nodes, connected, grant } => {
            let mut issued = Vec::new();
            let result =
                certify(&session, (org, app), (nodes, connected), &grant, &mut issued).await;
            // Print these even after a failure, so that the operator sees which certificates were issued.
            output::write(&session.rows(COLUMNS, &issued))?;
            return result;
        }
        Verb::Register { certificate } => {
            let body = json!({ "certificate": certificate });
            Call::new(Method::POST, &super::of_formation(org, app, &["delegated-certificates"]))
                .body(body)
        }
        Verb::Revoke { node, reason, eject, public_key, confirm } => {
            let preview = affected_devices(org, app).query("revoke", &node).query("eject", eject);
            confirm.preview(&session, preview.query_if("public_key", public_key.as_ref())).await?;
            let path = super::of_formation(org, app, &["certificates", &node, "revoke"]);
            let body = json!({"reason": reason, "eject": eject, "public_key": public_key});
            let revoked = session.client.call(Call::new(Method::POST, &path).body(body)).await?;
            eprintln!(
                "note: a revoked device's writes still arrive if a neighbor relays them; `received_from` then names the neighbor"
            );
            return Ok(output::write(&session.record(REVOKED_COLUMNS, &revoked.body))?);
        }
    };
    let certificate = session.client.call(call).await?.body;
    Ok(output::write(&session.record(COLUMNS, &certificate))?)
}

/// Certifies devices by node name, and then the connected ones. Adds each certificate to `issued`.
async fn certify(
    session: &Session,
    (org, app): (&str, &str),
    (nodes, connected): (Vec<String>, bool),
    grant: &Grant,
    issued: &mut Vec<Value>,
) -> Result<(), Failure> {
    let issue = |node: &str, key_field: &str, key: Value| {
        let mut body = grant.fields();
        body.entry("certificate_validity_ms").or_insert(0.into());
        body.extend([("node_id".to_owned(), node.into()), (key_field.to_owned(), key)]);
        Call::new(Method::POST, &super::of_formation(org, app, &["certificates"])).body(body.into())
    };
    for node in nodes {
        issued.push(session.client.call(issue(&node, "derive_key", true.into())).await?.body);
    }
    if connected {
        let preview = affected_devices(org, app).query("mesh_access", "certified");
        let uncertified = session.client.list(preview).await?;
        for device in uncertified.iter().filter(|device| device["connected"] == true) {
            let key = device["endpoint_id"].as_str().unwrap_or_default();
            let node = device["node_id"]
                .as_str()
                .map_or_else(|| format!("device-{key:.12}"), str::to_owned);
            issued.push(session.client.call(issue(&node, "public_key", key.into())).await?.body);
        }
    }
    Ok(())
}
