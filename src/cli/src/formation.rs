//! `formation`: manages formations, each of which is one mesh.

use std::io::IsTerminal as _;
use std::path::PathBuf;

use clap::builder::{ArgPredicate, TypedValueParser};
use clap::{Args, Subcommand};
use peat_gateway_api_types::query::{AffectedDevicesQuery, ScopeQuery};
use peat_gateway_api_types::{
    Access, EnrollmentBody, FormationSpec, FormationView, PoliciesBody, Policy, SecretText,
};
use peat_gateway_client::requests;
use peat_gateway_config::{Process, path_argument};
use serde_json::Value;

use super::confirm::Confirm;
use super::declarative::show;
use super::dry_run::DryRun;
use super::fields::{columns, field};
use super::formation_credentials::{credentials, gateway_id};
use super::genesis_file::read_genesis;
use super::input::one_of;
use super::leading::{FormationArgument, FormationFilter};
use super::output::Column;
use super::{
    Connection, Context, Failure, completeness, decoding, durations, links, output, peat_node,
    policy, rotation,
};

/// Arguments of `formation`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID or display name [default: the context's]
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

fn policy() -> impl TypedValueParser<Value = Policy> {
    one_of([("open", Policy::Open), ("controlled", Policy::Controlled), ("strict", Policy::Strict)])
}

fn access() -> impl TypedValueParser<Value = Access> {
    one_of([
        ("automatic", Access::Automatic),
        ("certified", Access::Certified),
        ("secret", Access::Secret),
    ])
}

#[derive(Args, Debug)]
struct Target {
    #[command(flatten)]
    app: FormationArgument,
    /// Fail unless the current revision matches
    #[arg(long, value_name = "REVISION")]
    if_match: Option<u64>,
}

// A formation's enrollment settings. A doc comment would become the help of every subcommand that uses them.
#[derive(Args, Debug)]
struct Enrollment {
    /// Certificate lifetime, such as 30d or 12h; 0 means no expiry. Defaults to 30 days for a new formation
    #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
    valid_for: Option<u64>,
    /// Whether enrolled devices receive the formation's secret, which is required to join the mesh. Defaults
    /// to true for a new formation
    #[arg(long, value_name = "BOOL")]
    shares_secret: Option<bool>,
    /// Which devices the gateway accepts changes from. By default, any device with the secret until the
    /// formation has certified a device; after that, new devices need a certificate. `certified`: all devices
    /// need one. `secret`: none do. Revoked devices are always rejected
    #[arg(long, value_parser = access())]
    mesh_access: Option<Access>,
    /// Whether certificates that the mesh's authority signed elsewhere are adopted on first contact. Defaults
    /// to true with --genesis-file
    #[arg(long, value_name = "BOOL")]
    adopts_certificates: Option<bool>,
    /// Let devices of the single-node gateway enroll without a signature for this long, such as 30d; at most 90
    /// days. 0 turns it off
    #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
    allow_unsigned_for: Option<u64>,
}

impl Enrollment {
    /// Returns the specified settings, or `None` if there are none. Omitted settings are left unchanged.
    fn body(&self) -> Option<EnrollmentBody> {
        let Self { valid_for, shares_secret, mesh_access, adopts_certificates, allow_unsigned_for } =
            *self;
        let is_specified = valid_for.or(allow_unsigned_for).is_some()
            || shares_secret.or(adopts_certificates).is_some()
            || mesh_access.is_some();
        let until =
            |ms| if ms == 0 { 0 } else { peat_gateway_host::clock::unix_ms().saturating_add(ms) };
        is_specified.then_some(EnrollmentBody {
            certificate_validity_ms: valid_for,
            shares_secret,
            mesh_access,
            adopts_certificates,
            unsigned_until: allow_unsigned_for.map(until),
        })
    }
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create a formation with its root of trust. Its ID has 1-128 letters, digits, '_' and '-', and can't be changed
    Create {
        #[command(flatten)]
        app: FormationArgument,
        /// Enrollment policy, which determines what a device needs to enroll. A strict genesis stays strict
        #[arg(long, value_parser = policy(), default_value = "controlled")]
        #[arg(default_value_if("genesis_file", ArgPredicate::IsPresent, None))]
        policy: Option<Policy>,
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
        /// Use the UDP port that formations share instead of a dedicated one. Every device then needs a
        /// certificate and must dial the gateway; can't be changed later
        #[arg(long)]
        shared_port: bool,
        /// Apply Peat's own collection policies, so that documents expire as they do on the devices
        #[arg(long)]
        preset: bool,
    },
    /// List the organization's formations
    List,
    /// Show a formation
    Get {
        #[command(flatten)]
        app: FormationArgument,
    },
    /// Update a formation; omitted settings are left unchanged
    Update {
        #[command(flatten)]
        target: Target,
        /// Enrollment policy, which determines what a device needs to enroll
        #[arg(long, value_parser = policy())]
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
        /// Send the sinks a deletion for each of the formation's documents; also works after the formation is deleted
        #[arg(long, conflicts_with = "dry_run")]
        send_deletions: bool,
    },
    /// Show whether content is missing, why, and how to fix it. Without --org, covers all organizations
    Completeness(FormationFilter),
    /// Manage when each collection's documents expire, and how their versions are ordered
    #[command(subcommand)]
    Policy(policy::Verb),
    /// Manage the key with which the devices encrypt their documents
    #[command(subcommand)]
    ApplicationKey(decoding::KeyVerb),
    /// Show or limit the traffic for catching up and for checks. Live writes and critical collections aren't limited
    Budget(links::Budget),
    /// Check devices for missed updates now, as fast as the link and the budget allow
    Check(links::Devices),
    /// Stop counting the documents that are outstanding on disconnected devices
    Dismiss(links::Devices),
    /// List peat-node's file transfers that wait for the gateway
    Transfers {
        #[command(flatten)]
        app: FormationArgument,
    },
    /// Replace the formation's secret or authority. Documents, history, sinks and the audit log stay
    Rotate(rotation::Rotate),
    /// Show the latest rotation, and which devices have moved to its credentials
    Rotation {
        #[command(flatten)]
        app: FormationArgument,
    },
    /// Show or set how long after its certificate has expired a device can still renew it
    RenewalGrace(rotation::Grace),
    /// Show or change the formation's further settings
    Settings(crate::formation_settings::Arguments),
    /// Print the gateway's endpoint ID in the mesh, for `mesh-node --enroll`
    Gateway {
        #[command(flatten)]
        app: FormationArgument,
    },
    /// Print the secret credentials that admit a device to the mesh, for `mesh-node --credentials` or peat-node
    Credentials {
        #[command(flatten)]
        app: FormationArgument,
        #[command(flatten)]
        settings: peat_node::Settings,
    },
}

const COLUMNS: &[Column] = columns! { FormationView:
    ("FORMATION", app_id),
    ("MESH", mesh_id),
    ("POLICY", enrollment_policy),
    ("STATUS", status),
    ("DOCUMENTS", documents),
    ("STATIC PEERS", static_peers),
    ("CREATED", created_at),
    ("REVISION", revision),
};

/// Additional fields shown for a single formation.
const DETAIL_COLUMNS: &[Column] = columns! { FormationView:
    ("MESH PORT", mesh_port),
    ("SHARED PORT", shared_port),
    ("MESH ADDRESSES", mesh_addresses),
    ("CERTIFICATE LIFETIME", enrollment.certificate_validity_ms),
    ("SHARES SECRET", enrollment.shares_secret),
    ("MESH ACCESS", enrollment.mesh_access),
    ("ADOPTS CERTIFICATES", enrollment.adopts_certificates),
    ("UNSIGNED UNTIL", enrollment.unsigned_until),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    if let Verb::Completeness(FormationFilter(app_id)) = arguments.verb {
        let org_id = context.org_of(arguments.org, app_id.as_deref()).await?;
        return completeness::show(&context, &ScopeQuery { org_id, app_id }).await;
    }
    let org = &*context.org(arguments.org).await?;
    let mut created = None;
    let request = match arguments.verb {
        Verb::List => return context.list(requests::list_formations(org), COLUMNS).await,
        Verb::Completeness(_) => {
            unreachable!("handled above, because it needs no organization")
        }
        Verb::Policy(verb) => return policy::run(&context, org, verb).await,
        Verb::ApplicationKey(verb) => return decoding::key(&context, org, verb).await,
        Verb::Budget(budget) => return links::budget(&context, org, budget).await,
        Verb::Check(devices) => return links::check(&context, org, &devices).await,
        Verb::Dismiss(devices) => return links::dismiss(&context, org, &devices).await,
        Verb::Transfers { app } => return links::transfers(&context, org, &app.id()).await,
        Verb::Rotate(rotate) => return rotation::rotate(&context, org, rotate).await,
        Verb::Rotation { app } => return rotation::show(&context, org, &app.id()).await,
        Verb::RenewalGrace(grace) => return rotation::grace(&context, org, grace).await,
        Verb::Settings(arguments) => {
            return crate::formation_settings::run(&context, org, arguments).await;
        }
        Verb::Gateway { app } => return gateway_id(&context, org, &app.id()).await,
        Verb::Credentials { app, settings } => {
            return credentials(&context, org, &app.id(), &settings).await;
        }
        Verb::Delete { target, dry_run, confirm, send_deletions } => {
            let app = target.app.id();
            return crate::formation_deletion::run(
                &context,
                org,
                &app,
                target.if_match,
                &dry_run,
                &confirm,
                send_deletions,
            )
            .await;
        }
        Verb::Create {
            app,
            policy,
            peers,
            enrollment,
            genesis_file,
            shared_key_file,
            device_app_id,
            shared_port,
            preset,
        } => {
            created = Some((app.id(), preset));
            let genesis = genesis_file.as_deref().map(read_genesis).transpose()?;
            let shared_key =
                shared_key_file.as_deref().map(peat_node::read_shared_key).transpose()?;
            let mut spec = FormationSpec::default();
            spec.app_id = Some(app.id());
            spec.enrollment_policy = policy;
            spec.static_peers = Some(peers).filter(|peers| !peers.is_empty());
            spec.enrollment = enrollment.body();
            spec.genesis = genesis.map(SecretText::new);
            spec.shared_key = shared_key.map(|key| SecretText::new(key.as_str()));
            spec.device_app_id = device_app_id;
            spec.shared_port = shared_port.then_some(true);
            requests::create_formation(org, &spec)
        }
        Verb::Get { app } => {
            print(
                &context,
                context.client.send(requests::get_formation(org, app.id())).await?.json(),
            )?;
            return show::formation_settings(&context, org, &app.id()).await;
        }
        Verb::Update { target, policy, peers, enrollment, confirm } => {
            let mesh_access = enrollment.mesh_access;
            let preview = requests::list_affected_devices(org, target.app.id())
                .query(&AffectedDevicesQuery { mesh_access, ..Default::default() });
            let disconnects = mesh_access.is_some() && confirm.preview(&context, preview).await?;
            let mut spec = FormationSpec::default();
            spec.enrollment_policy = policy;
            spec.static_peers = peers;
            spec.enrollment = enrollment.body();
            spec.disconnect_devices = disconnects.then_some(true);
            requests::update_formation(org, target.app.id(), &spec).if_match(target.if_match)
        }
        Verb::Suspend { target, confirm } => {
            confirm
                .preview(&context, requests::list_affected_devices(org, target.app.id()))
                .await?;
            requests::suspend_formation(org, target.app.id()).if_match(target.if_match)
        }
        Verb::Resume(target) => {
            requests::resume_formation(org, target.app.id()).if_match(target.if_match)
        }
    };
    let formation = context.client.send(request).await?.into_json();
    print(&context, &formation)?;
    if let Some((app, false)) = &created
        && context
            .client
            .call(requests::get_policies(org, app))
            .await
            .is_ok_and(|view| !view.peat_defaults)
    {
        eprintln!(
            "note: Peat's version fields and `_deleted` don't apply yet. After `peat-gateway cluster upgrade`, run \
             `peat-gateway formation policy defaults {app} on --org {org}`."
        );
    }
    match created {
        Some((app, true)) => drop(
            context
                .client
                .send(requests::set_policies(org, app, &PoliciesBody::new(Vec::new(), true)))
                .await?,
        ),
        Some((app, false)) if std::io::stderr().is_terminal() => eprintln!(
            "Documents never expire without a policy. For Peat's own expiry, run \
             `peat-gateway formation policy preset {app} --org {org}`."
        ),
        _ => {}
    }
    Ok(())
}

fn print(context: &Context, formation: &Value) -> Result<(), Failure> {
    context.print_record(&[COLUMNS, DETAIL_COLUMNS].concat(), formation)?;
    // Written to standard error, so that a script that discards or parses the output shows them too.
    for warning in field!(FormationView: warnings).items(formation) {
        eprintln!("warning: {}", output::full_cell(Some(warning)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_specified_settings_are_sent() {
        let named = Enrollment {
            valid_for: None,
            shares_secret: Some(false),
            mesh_access: Some(Access::Secret),
            adopts_certificates: None,
            allow_unsigned_for: None,
        };
        assert_eq!(json!(named.body()), json!({"shares_secret": false, "mesh_access": "secret"}));
    }
}
