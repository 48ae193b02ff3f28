//! `formation rotate`, `formation rotation` and `formation renewal-grace`: the lifetime of a formation's credentials.

use std::path::PathBuf;

use clap::Args;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{
    RenewalGrace, RotatingDevice, RotationBody, RotationView, SecretText,
};
use peat_gateway_client::requests;
use peat_gateway_config::path_argument;
use serde_json::Value;

use super::confirm::{self, Confirm};
use super::fields::{columns, field};
use super::leading::FormationArgument;
use super::output::{self, Column, Format};
use super::{Context, Exit, Failure, durations, peat_node};

/// Arguments of `formation rotate`.
#[derive(Args, Debug)]
pub(super) struct Rotate {
    #[command(flatten)]
    app: FormationArgument,
    #[command(flatten)]
    replaced: Replaced,
    /// End the old credentials at once. Every device is locked out until it has the new ones
    #[arg(long)]
    emergency: bool,
    /// End the old credentials of the rotation in progress
    #[arg(long, conflicts_with_all = ["secret", "authority", "shared_key_file", "emergency"])]
    finish: bool,
    #[command(flatten)]
    confirm: Confirm,
}

// What a rotation replaces. A doc comment would become the subcommand's help.
#[derive(Args, Debug)]
struct Replaced {
    /// Replace the secret that all devices share [default, unless --authority is set]
    #[arg(long)]
    secret: bool,
    /// Replace the key that signs certificates
    #[arg(long)]
    authority: bool,
    /// Use this secret instead of a random one: a file with 32 bytes in base64, peat-node's environment file, or -
    /// for stdin
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    shared_key_file: Option<PathBuf>,
}

/// Arguments of `formation renewal-grace`.
#[derive(Args, Debug)]
pub(super) struct Grace {
    #[command(flatten)]
    app: FormationArgument,
    /// New grace period, such as 14d; at most 30 days. With 0, a returning device waits for an operator's approval
    #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
    set: Option<u64>,
}

const SUMMARY: &[Column] = columns! { RotationView:
    ("GENERATION", generation),
    ("IN PROGRESS", in_progress),
    ("NEW SECRET", secret),
    ("NEW AUTHORITY", authority),
    ("STARTED", started_at),
    ("STARTED BY", started_by),
    ("FINISHED", finished_at),
    ("MOVED", moved),
    ("WAITING", waiting),
};

const DEVICES: &[Column] = columns! { RotatingDevice:
    ("DEVICE", node_id),
    ("ENDPOINT ID", endpoint_id),
    ("MOVED", moved),
    ("VIA", via),
    ("RENEWS", renews),
    ("LAST SEEN", last_seen),
};

/// Starts or finishes a rotation.
pub(super) async fn rotate(context: &Context, org: &str, rotate: Rotate) -> Result<(), Failure> {
    let Rotate { app, replaced, emergency, finish, confirm } = rotate;
    let app = app.id();
    let client = &context.client;
    if finish {
        let status = client.send(requests::get_rotation(org, &app)).await?.into_json();
        confirm_lockout(&status, confirm.yes)?;
        return print(
            context,
            &client.send(requests::finish_rotation(org, &app)).await?.into_json(),
        );
    }
    let mut body = RotationBody::default();
    body.secret = replaced.secret;
    body.authority = replaced.authority;
    body.emergency = emergency;
    let key = replaced.shared_key_file.as_deref().map(peat_node::read_shared_key).transpose()?;
    body.shared_key = key.map(|key| SecretText::new(key.as_str()));
    if emergency {
        eprintln!("This locks out every device of {org}/{app} until it has the new credentials.");
        confirm::ask(confirm.yes)?;
    }
    let status = client.send(requests::start_rotation(org, &app, &body)).await?.into_json();
    print(context, &status)?;
    eprintln!(
        "\nEarlier backups have only the old credentials, so save one now: peat-gateway cluster backups --now"
    );
    if field!(RotationView: secret).json(&status) == true {
        eprintln!(
            "The formation's enrollment tokens are revoked. Enrolled devices move when they renew.\n\
             peat-node's endpoint ID changes with the key, and so does the gateway's. Print each device's new settings:\n  \
             peat-gateway formation credentials {app} --org {org} --peat-node env --name DEVICE"
        );
    }
    if !emergency {
        eprintln!(
            "The old credentials work until you finish:\n  peat-gateway formation rotate {app} --org {org} --finish"
        );
    }
    Ok(())
}

/// Lists the devices that haven't moved. Locking them out takes the operator's confirmation, even in a script.
fn confirm_lockout(status: &Value, yes: bool) -> Result<(), Failure> {
    let waiting = field!(RotationView: waiting).decode(status).unwrap_or_default();
    if waiting == 0 || field!(RotationView: in_progress).json(status) != true {
        return Ok(());
    }
    let devices = field!(RotationView: devices).items(status).iter();
    let left: Vec<Value> = devices
        .filter(|device| field!(RotatingDevice: moved).json(device) != true)
        .cloned()
        .collect();
    eprint!(
        "This locks out the devices that haven't moved:\n{}",
        output::rows(Format::Table, DEVICES, &left)
    );
    if confirm::ask(yes)? {
        return Ok(());
    }
    let message =
        format!("not all devices have moved ({waiting} left); wait for them, or pass --yes");
    Err(Failure::new(Exit::Rejected, message))
}

/// Shows the latest rotation.
pub(super) async fn show(context: &Context, org: &str, app: &str) -> Result<(), Failure> {
    print(context, &context.client.send(requests::get_rotation(org, app)).await?.into_json())
}

pub(super) fn print(context: &Context, status: &Value) -> Result<(), Failure> {
    context.print_record(SUMMARY, status)?;
    let devices = field!(RotationView: devices).items(status).iter();
    let unconfirmed =
        devices.filter(|device| field!(RotatingDevice: unconfirmed).json(device) == true);
    let names: Vec<_> = unconfirmed
        .filter_map(|device| field!(RotatingDevice: node_id).decode(device).flatten())
        .collect();
    if !names.is_empty() {
        eprintln!(
            "\nThe cluster was restored, so the secret is withheld from these unconfirmed devices: {}\n\
             Revoke those that are lost, and pass the others to `peat-gateway certificate confirm`.",
            replace_invisible(&names.join(", "))
        );
    }
    match (context.format, field!(RotationView: devices).items(status)) {
        (Format::Json, _) | (_, []) => Ok(()),
        (_, devices) => {
            Ok(output::write(&format!("\n{}", output::rows(Format::Table, DEVICES, devices)))?)
        }
    }
}

/// Shows or sets the grace period.
pub(super) async fn grace(
    context: &Context,
    org: &str,
    Grace { app, set }: Grace,
) -> Result<(), Failure> {
    let request = match set {
        None => requests::get_renewal_grace(org, app.id()),
        Some(grace_ms) => {
            let mut grace = RenewalGrace::default();
            grace.grace_ms = grace_ms;
            requests::set_renewal_grace(org, app.id(), &grace)
        }
    };
    context.show(request, columns! { RenewalGrace: ("GRACE PERIOD", grace_ms) }).await
}
