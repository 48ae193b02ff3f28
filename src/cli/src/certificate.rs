//! `certificate`: the certificates that admit devices to a formation's mesh.

use super::fields::items;
use clap::{Args, Subcommand};
use peat_gateway_api_types::invisible_chars::replace_invisible;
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
use super::leading::{self, FormationArgument, FormationFilter};
use super::output::Column;
use super::{Connection, Context, Exit, Failure, durations, required_formation, rotation};

/// Arguments of `certificate`.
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
    /// List certificates; without a formation, covers all formations
    List {
        #[command(flatten)]
        formation: FormationFilter,
        /// Only valid certificates that expire within this time, such as 7d or 12h
        #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
        expiring_within: Option<u64>,
    },
    /// Show a device's latest certificate
    Get {
        #[command(flatten)]
        target: FormationArgument<Node>,
    },
    /// Issue a certificate for a key, or reissue it with different permissions
    Issue {
        #[command(flatten)]
        target: FormationArgument<Node>,
        /// Ed25519 public key of the device, as 64 hexadecimal digits
        #[arg(long, value_parser = hexadecimal)]
        public_key: String,
        #[command(flatten)]
        grant: Grant,
    },
    /// Certify devices that can't enroll, such as peat-node, whose keys are derived from their node IDs. Without --valid-for, the certificates don't expire
    #[command(mut_arg(leading::FIRST, |first| first.hide(true)))]
    Certify {
        #[command(flatten)]
        target: FormationArgument<Nodes>,
        /// Also certify every connected device that has no valid certificate, as `device-` and the start of its key
        #[arg(long)]
        connected: bool,
        #[command(flatten)]
        grant: Grant,
    },
    /// Register a certificate signed by a device that has permission to enroll others
    Register {
        #[command(flatten)]
        target: FormationArgument<Signed>,
    },
    /// Revoke a device's certificate, its key and its enrollment token, permanently
    Revoke {
        #[command(flatten)]
        target: FormationArgument<Node>,
        /// Reason to store with the revocation
        #[arg(long, default_value = "")]
        reason: String,
        /// Also revoke the certificates that the device signed, transitively
        #[arg(long)]
        eject: bool,
        /// Key to revoke, if the node ID has had several keys; `revocations` lists them
        #[arg(long, value_name = "KEY", value_parser = hexadecimal)]
        public_key: Option<String>,
        /// Keep the device's enrollment token usable, also for this device
        #[arg(long)]
        keep_token: bool,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// After a restore, confirm that devices weren't lost, so that they get a rotated secret
    #[command(mut_arg(leading::FIRST, |first| first.hide(true)))]
    Confirm {
        #[command(flatten)]
        target: FormationArgument<Nodes>,
        /// Every device that `formation rotation` lists as unconfirmed; revoke the lost ones first
        #[arg(long)]
        all: bool,
    },
    /// List revoked keys
    #[command(mut_arg(
        leading::FIRST,
        leading::help("Formation ID; required unless you pass --formation")
    ))]
    Revocations(FormationFilter),
}

impl Verb {
    fn formation(&self) -> Option<String> {
        match self {
            Self::List { formation, .. } | Self::Revocations(formation) => formation.0.clone(),
            Self::Get { target } | Self::Issue { target, .. } | Self::Revoke { target, .. } => {
                Some(target.id())
            }
            Self::Certify { target, .. } | Self::Confirm { target, .. } => Some(target.id()),
            Self::Register { target } => Some(target.id()),
        }
    }
}

#[derive(Args, Debug)]
pub(crate) struct Node {
    /// Node ID of the device
    pub(crate) node: String,
}

#[derive(Args, Debug)]
struct Nodes {
    /// The formation's ID, unless you pass --formation, and then the devices' node IDs
    nodes: Vec<String>,
}

#[derive(Args, Debug)]
struct Signed {
    /// The certificate in hexadecimal
    #[arg(value_parser = hexadecimal)]
    certificate: String,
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
    let formation = arguments.verb.formation();
    if let Verb::List { expiring_within, .. } = &arguments.verb
        && formation.is_none()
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
    let app = required_formation(formation.as_deref())?;
    let request = match arguments.verb {
        Verb::List { expiring_within, .. } => {
            let query = ExpiringQuery { expiring_within_ms: expiring_within };
            return context
                .list(requests::list_certificates(org, app).query(&query), COLUMNS)
                .await;
        }
        Verb::Revocations(_) => {
            return context.list(requests::list_revocations(org, app), REVOCATION_COLUMNS).await;
        }
        Verb::Confirm { target, all } => {
            let Nodes { nodes } = target.operands;
            if nodes.is_empty() != all {
                let message = "specify a formation, and either node IDs or --all";
                return Err(Failure::new(Exit::Usage, message));
            }
            let mut body = ConfirmationBody::default();
            body.node_ids = nodes;
            body.all = all;
            let status = context.client.send(requests::confirm_devices(org, app, &body)).await?;
            return rotation::print(&context, status.json());
        }
        Verb::Get { target } => requests::get_certificate(org, app, target.operands.node),
        Verb::Issue { target, public_key, grant } => {
            let Node { node } = target.operands;
            let body = CertificateBody { public_key: Some(public_key), ..grant.certificate(node) };
            requests::issue_certificate(org, app, &body)
        }
        Verb::Certify { target, connected, mut grant } => {
            let Nodes { nodes } = target.operands;
            if nodes.is_empty() && !connected {
                let message = "specify a formation, and node IDs or --connected";
                return Err(Failure::new(Exit::Usage, message));
            }
            // These devices can't renew a certificate.
            grant.valid_for.get_or_insert(0);
            let mut issued = Vec::new();
            let result = certify(&context, org, app, nodes, connected, &grant, &mut issued).await;
            // Print these even after a failure, so that the operator sees which certificates were issued.
            context.print_rows(COLUMNS, &issued)?;
            return result;
        }
        Verb::Register { target } => {
            let Signed { certificate } = target.operands;
            requests::register_certificate(org, app, &RegistrationBody { certificate })
        }
        Verb::Revoke { target, reason, eject, public_key, keep_token, confirm } => {
            let Node { node } = target.operands;
            let preview = requests::list_affected_devices(org, app).query(&AffectedDevicesQuery {
                mesh_access: None,
                revoke: Some(node.clone()),
                public_key: public_key.clone(),
                eject: Some(eject),
            });
            confirm.preview(&context, preview).await?;
            let body = RevocationBody { reason, eject, public_key, keep_token };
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
            print_ways_back(revoked.json());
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

/// Says what has happened to a revoked device's token, and what still admits the device.
fn print_ways_back(revoked: &Value) {
    let texts = |list: &Value| {
        Vec::from_iter(items(list).iter().filter_map(Value::as_str).map(str::to_owned))
    };
    if let Some(token) = revoked["revoked_token"].as_str() {
        eprintln!("note: the device's enrollment token {token} is revoked");
    }
    let others = texts(&revoked["token_devices"]).join(", ");
    if !others.is_empty() {
        eprintln!(
            "note: these devices renew with that token, and need a new one if their certificates expire: {}",
            replace_invisible(&others)
        );
    }
    for step in texts(&revoked["next_steps"]) {
        eprintln!("warning: {}", replace_invisible(&step));
    }
}
