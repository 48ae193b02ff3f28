//! `certificate`: the certificates that admit devices to a formation's mesh.

use clap::{Args, Subcommand};
use peat_gateway_api_types::query::{
    AffectedDevicesQuery, DevicesQuery, ExpiringQuery, ScopeQuery,
};
use peat_gateway_api_types::{
    Access, CertificateBody, CertificateView, ConfirmationBody, DeviceView, RegistrationBody,
    RevocationBody, RevocationView, RevokedView,
};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::Value;

use super::confirm::Confirm;
use super::fields::columns;
use super::grant::Grant;
use super::hexadecimal::hexadecimal;
use super::output::Column;
use super::{Connection, Context, Failure, durations, rotation};

/// Arguments of `certificate`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID or display name [default: the context's]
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
    /// List certificates; without --formation, covers all formations
    List {
        /// Only valid certificates that expire within this time, such as 7d or 12h
        #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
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
    /// After a restore, confirm that devices weren't lost, so that they get a rotated secret
    Confirm {
        /// The devices' node IDs
        #[arg(required_unless_present = "all")]
        nodes: Vec<String>,
        /// Every device that `formation rotation` lists as unconfirmed; revoke the lost ones first
        #[arg(long, conflicts_with = "nodes")]
        all: bool,
    },
    /// List revoked keys
    Revocations,
}

const COLUMNS: &[Column] = columns! { CertificateView:
    ("DEVICE", peer_id),
    ("KEY", fingerprint),
    ("TIER", (rights).tier),
    ("PERMISSIONS", (rights).permissions),
    ("GENERATION", generation),
    ("EXPIRES", expires_at),
    ("REVOKED", revoked),
    ("ADMITTED BY", grounds),
    ("ISSUED BY", issued_by),
};

/// The leading columns of a list that spans formations.
const SCOPE_COLUMNS: &[Column] = columns! { DeviceView: ("ORG", org_id), ("FORMATION", app_id) };

const REVOKED_COLUMNS: &[Column] = columns! { RevokedView:
    ("DEVICE", (certificate)?.peer_id),
    ("KEY", (certificate)?.public_key),
    ("REVOKED", (certificate)?.revoked_at),
    ("OTHERS REVOKED", others),
};

const REVOCATION_COLUMNS: &[Column] = columns! { RevocationView:
    ("KEY", public_key),
    ("DEVICE", node_id),
    ("REVOKED", revoked_at),
    ("REVOKED BY", revoked_by),
    ("EJECTED WITH", ejected_with),
    ("REASON", reason),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    if let Verb::List { expiring_within } = &arguments.verb
        && arguments.formation.is_none()
    {
        let request = requests::list_all_certificates()
            .query(&DevicesQuery { name: None, expiring_within_ms: *expiring_within })
            .query(&ScopeQuery {
                org_id: context.optional_org(arguments.org).await?,
                app_id: None,
            });
        return context.list(request, &[SCOPE_COLUMNS, COLUMNS].concat()).await;
    }
    let org = &*context.org(arguments.org).await?;
    let app = super::required_formation(arguments.formation.as_deref())?;
    let request = match arguments.verb {
        Verb::List { expiring_within } => {
            let query = ExpiringQuery { expiring_within_ms: expiring_within };
            return context
                .list(requests::list_certificates(org, app).query(&query), COLUMNS)
                .await;
        }
        Verb::Revocations => {
            return context.list(requests::list_revocations(org, app), REVOCATION_COLUMNS).await;
        }
        Verb::Confirm { nodes, all } => {
            let mut body = ConfirmationBody::default();
            body.node_ids = nodes;
            body.all = all;
            let status = context.client.send(requests::confirm_devices(org, app, &body)).await?;
            return rotation::print(&context, status.json());
        }
        Verb::Get { node } => requests::get_certificate(org, app, node),
        Verb::Issue { node, public_key, grant } => {
            let body = CertificateBody { public_key: Some(public_key), ..grant.certificate(node) };
            requests::issue_certificate(org, app, &body)
        }
        Verb::Certify { nodes, connected, mut grant } => {
            // These devices can't renew a certificate.
            grant.valid_for.get_or_insert(0);
            let mut issued = Vec::new();
            let result = certify(&context, org, app, nodes, connected, &grant, &mut issued).await;
            // Print these even after a failure, so that the operator sees which certificates were issued.
            context.print_rows(COLUMNS, &issued)?;
            return result;
        }
        Verb::Register { certificate } => {
            requests::register_certificate(org, app, &RegistrationBody { certificate })
        }
        Verb::Revoke { node, reason, eject, public_key, confirm } => {
            let preview = requests::list_affected_devices(org, app).query(&AffectedDevicesQuery {
                mesh_access: None,
                revoke: Some(node.clone()),
                public_key: public_key.clone(),
                eject: Some(eject),
            });
            confirm.preview(&context, preview).await?;
            let body = RevocationBody { reason, eject, public_key };
            let revoked =
                context.client.send(requests::revoke_certificate(org, app, node, &body)).await?;
            if revoked.json().get("certificate").is_none() {
                eprintln!(
                    "note: no stored certificate matches, so check the spelling; a certificate with this node ID will never be adopted"
                );
            }
            eprintln!(
                "note: a revoked device's writes still arrive if a neighbor relays them; `received_from` then names the neighbor"
            );
            eprintln!(
                "note: the device keeps its documents and the formation's secret, with which it can sync with other \
                 devices and write under the name of any device whose key is derived from the secret. If it is in \
                 the wrong hands, run: peat-gateway formation rotate {app} --org {org}"
            );
            return context.print_record(REVOKED_COLUMNS, revoked.json());
        }
    };
    context.show(request, COLUMNS).await
}

/// Certifies devices by node name, and then the connected ones. Adds each certificate to `issued`.
async fn certify(
    context: &Context,
    org: &str,
    app: &str,
    nodes: Vec<String>,
    connected: bool,
    grant: &Grant,
    issued: &mut Vec<Value>,
) -> Result<(), Failure> {
    let issue = |body| context.client.send(requests::issue_certificate(org, app, &body));
    for node in nodes {
        let body = CertificateBody { derive_key: true, ..grant.certificate(node) };
        issued.push(issue(body).await?.into_json());
    }
    if connected {
        let query =
            AffectedDevicesQuery { mesh_access: Some(Access::Certified), ..Default::default() };
        let preview = requests::list_affected_devices(org, app).query(&query);
        let uncertified = context.client.list(preview).await?.decode()?;
        for device in uncertified.into_iter().filter(|device| device.connected) {
            let key = device.endpoint_id;
            let node = device.node_id.unwrap_or_else(|| format!("device-{key:.12}"));
            let body = CertificateBody { public_key: Some(key), ..grant.certificate(node) };
            issued.push(issue(body).await?.into_json());
        }
    }
    Ok(())
}
