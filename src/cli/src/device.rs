//! `device`: which devices are in contact, which keys they have had, and what is expected of them.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use peat_gateway_api_types::query::{ListQuery, SelectorQuery, UnitsQuery};
use peat_gateway_api_types::{DeviceDetail, DevicePresenceView, FormationPresence, PresenceUpdate};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::{Value, json};

use super::amount::{format_duration, format_size, format_timestamp};
use super::device_labels::{self, Labeling, label_text};
use super::document_query::copy_to_stdout;
use super::durations;
use super::leading::FormationArgument;
use super::output::{self, Column, Format};
use super::{Connection, Context, Failure, links};

/// Arguments of `device`.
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

#[derive(Subcommand, Debug)]
enum Verb {
    /// List a formation's devices with their states
    List {
        #[command(flatten)]
        app: FormationArgument,
        /// Only devices in this state
        #[arg(long, value_parser = ["connected", "disconnected", "silent", "retired", "never_seen", "not_enrolled"], ignore_case = true)]
        state: Option<String>,
        /// Only devices whose labels match, such as 'team = "north" and type = "truck"'
        #[arg(long, value_name = "CONDITION")]
        selector: Option<String>,
        /// Show each link's traffic, quality and outstanding documents instead
        #[arg(long, conflicts_with = "state")]
        links: bool,
        /// Write the devices to stdout in this format
        #[arg(long, value_parser = ["csv"], ignore_case = true, conflicts_with = "links")]
        format: Option<String>,
        /// Add each device's callsign and position to the file, which requires `document:read`
        #[arg(long, requires = "format")]
        units: bool,
    },
    /// Show a device's state, its keys, its link, and a week of contacts
    Get(Target),
    /// Set or remove a device's labels
    Label {
        #[command(flatten)]
        target: FormationArgument<Labeling>,
        /// List the device if the formation doesn't have it yet
        #[arg(long)]
        add: bool,
    },
    /// Remove a device from the inventory, with its labels and its unused tokens. Its certificate stays valid
    Remove(Target),
    /// Show or set how often a formation's devices, or one of them, are expected to make contact
    Expect {
        #[command(flatten)]
        selection: Selection,
        /// A device is silent after this long without contact, such as `15m`
        #[arg(long, value_name = "DURATION", value_parser = durations::MILLISECONDS)]
        every: Option<u64>,
        /// Remove the interval. A device then has the formation's
        #[arg(long, conflicts_with = "every")]
        remove: bool,
        /// Count an update of the document `COLLECTION:<node ID>` as contact, whoever relays it, and expect it even of a
        /// connected device; '' turns that off
        #[arg(long, value_name = "COLLECTION", conflicts_with_all = ["device", "selector"])]
        heartbeat_collection: Option<String>,
    },
    /// Keep planned silence from being a problem
    Mute {
        #[command(flatten)]
        selection: Selection,
        /// How long the silence is planned for, such as `8h`
        #[arg(long = "for", value_name = "DURATION", value_parser = durations::MILLISECONDS)]
        duration: u64,
    },
    /// End the muting early
    Unmute(Selection),
    /// Stop dialing a device and expect no more contact, until it returns. Its certificate stays valid
    Retire(Target),
    /// Expect contact from a retired device again
    Reinstate(Target),
    /// Let a new device take an old one's place, with its settings and history. Certificates and revocations don't move
    Replace {
        #[command(flatten)]
        devices: FormationArgument<Replacement>,
        /// Only the key is new: the device still has its documents
        #[arg(long)]
        kept_documents: bool,
        /// Make the old device one of its own again
        #[arg(long, conflicts_with = "kept_documents")]
        undo: bool,
    },
}

type Target = FormationArgument<Device>;

#[derive(Args, Debug)]
struct Device {
    /// Node ID or endpoint ID
    device: String,
}

#[derive(Args, Debug)]
struct Replacement {
    /// Node ID or endpoint ID of the old device
    old: String,
    /// Node ID or endpoint ID of the new device, which must have connected or have a certificate
    new: String,
}

#[derive(Args, Debug)]
struct Selection {
    #[command(flatten)]
    app: FormationArgument,
    /// Only this device, by node ID or endpoint ID
    #[arg(long)]
    device: Option<String>,
    /// Only devices whose labels match, now or later, such as 'team = "north"'
    #[arg(long, value_name = "CONDITION", conflicts_with = "device")]
    selector: Option<String>,
}

impl Selection {
    /// Returns the formation and the device, and adds the selector to an update that changes something.
    fn apply(self, update: &mut PresenceUpdate) -> (String, Option<String>) {
        update.selector = self.selector.filter(|_| *update != PresenceUpdate::default());
        (self.app.id(), self.device)
    }
}

const COLUMNS: &[Column] = &[
    ("DEVICE", "/device"),
    ("STATE", "/state"),
    ("REASON", "/reason"),
    ("LAST CONTACT", "/contact"),
    ("EXPECTED EVERY", "/interval"),
    ("MUTED UNTIL", "/muted"),
    ("OUTSTANDING", "/outstanding"),
    ("ROUND TRIP", "/round_trip"),
    ("CERTIFICATE", "/certificate"),
    ("KEYS", "/keys"),
    ("VIA", "/via"),
];
/// Follows the others if any device has a label.
const LABELS_COLUMN: Column = ("LABELS", "/labels");
const SELECTOR_COLUMNS: &[Column] = &[
    ("SELECTOR", "/selector"),
    ("DEVICES", "/devices"),
    ("EXPECTED EVERY", "/interval"),
    ("MUTED UNTIL", "/muted"),
];
const KEY_COLUMNS: &[Column] = &[
    ("KEY", "/key"),
    ("NODE ID", "/node_id"),
    ("CERTIFICATE", "/certificate"),
    ("LAST SEEN", "/last_seen"),
    ("UNDELIVERED", "/undelivered"),
    ("STATUS", "/status"),
];
const CONTACT_COLUMNS: &[Column] = &[
    ("HOUR", "/hour"),
    ("MINUTES CONNECTED", "/minutes"),
    ("CONNECTIONS", "/connections"),
    ("RECEIVED", "/received"),
    ("ROUND TRIP", "/round_trip"),
    ("LOSS", "/loss"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org = &*context.org(arguments.org).await?;
    let mut update = PresenceUpdate::default();
    let of_target = |target: Target| (target.id(), Some(target.operands.device));
    let (app, device) = match arguments.verb {
        Verb::List { app, state, selector, links, format, units } => {
            let app = &app.id();
            let selector = &SelectorQuery { selector };
            return match format {
                _ if links => links::list(&context, org, app, selector).await,
                Some(_) => export(&context, org, app, state, selector, units).await,
                None => list(&context, org, app, state, selector).await,
            };
        }
        Verb::Get(target) => of_target(target),
        Verb::Label { target, add } => {
            if add {
                target.operands.add(&context.client, org, &target.id()).await?;
            } else {
                update = target.operands.update();
            }
            (target.id(), Some(target.operands.device))
        }
        Verb::Remove(target) => {
            return Ok(device_labels::remove(
                &context.client,
                org,
                &target.id(),
                &target.operands.device,
            )
            .await?);
        }
        Verb::Expect { selection, every, remove, heartbeat_collection } => {
            update.interval_ms = if remove { Some(0) } else { every };
            update.heartbeat_collection = heartbeat_collection;
            selection.apply(&mut update)
        }
        Verb::Mute { selection, duration } => {
            update.mute_ms = Some(duration);
            selection.apply(&mut update)
        }
        Verb::Unmute(selection) => {
            update.mute_ms = Some(0);
            selection.apply(&mut update)
        }
        Verb::Retire(target) => {
            update.retired = Some(true);
            of_target(target)
        }
        Verb::Reinstate(target) => {
            update.retired = Some(false);
            of_target(target)
        }
        Verb::Replace { devices, kept_documents, undo } => {
            let formation = devices.id();
            let Replacement { old, new } = devices.operands;
            *if undo { &mut update.unlink } else { &mut update.replaces } = Some(old);
            update.kept_documents = kept_documents.then_some(true);
            (formation, Some(new))
        }
    };
    let client = &context.client;
    let is_read = update == PresenceUpdate::default();
    match (device, is_read) {
        (None, true) => {
            print_formation(&context, &client.call(requests::get_presence(org, app)).await?)
        }
        (None, false) => print_formation(
            &context,
            &client.call(requests::update_presence(org, app, &update)).await?,
        ),
        (Some(device), true) => print_device(
            &context,
            &client.call(requests::get_device(org, app, device)).await?,
            true,
        ),
        (Some(device), false) => print_device(
            &context,
            &client.call(requests::update_device(org, app, device, &update)).await?,
            false,
        ),
    }
}

async fn list(
    context: &Context,
    org: &str,
    app: &str,
    state: Option<String>,
    selector: &SelectorQuery,
) -> Result<(), Failure> {
    let response = context.client.list(requests::list_devices(org, app).query(selector)).await?;
    let all: Vec<DevicePresenceView> = response.decode()?;
    if all.is_empty() && selector.selector.is_some() {
        device_labels::explain_no_match(&context.client, org, app).await?;
    }
    let listed = all.iter().filter(|device| {
        state.as_ref().is_none_or(|state| state.eq_ignore_ascii_case(&device.state))
    });
    if context.format == Format::Json {
        return Ok(output::write(&output::json(&json!(listed.collect::<Vec<_>>())))?);
    }
    let names: BTreeMap<&str, &str> =
        all.iter().map(|device| (&*device.endpoint_id, name(device))).collect();
    let relays = context.client.call(requests::list_relays(org, app)).await?;
    let via: BTreeMap<&str, &str> = relays
        .iter()
        .map(|relay| (&*relay.endpoint_id, names.get(&*relay.via).copied().unwrap_or(&relay.via)))
        .collect();
    let rows: Vec<Value> =
        listed.map(|device| row(device, via.get(&*device.endpoint_id).copied())).collect();
    let mut columns = COLUMNS.to_vec();
    columns.extend(all.iter().any(|device| !device.labels.is_empty()).then_some(LABELS_COLUMN));
    context.print_rows_in_full(&columns, &context.by_name(COLUMNS, &rows))
}

async fn export(
    context: &Context,
    org: &str,
    app: &str,
    state: Option<String>,
    selector: &SelectorQuery,
    with_units: bool,
) -> Result<(), Failure> {
    let filter = state.map(|state| format!("state:{state}"));
    let list = ListQuery { filter, ..ListQuery::default() };
    let mut units = UnitsQuery::default();
    units.units = with_units.then_some(true);
    let request = requests::export_devices(org, app).query(&list).query(selector).query(&units);
    copy_to_stdout(context.client.stream(request).await?).await
}

fn name(device: &DevicePresenceView) -> &str {
    device.node_id.as_deref().unwrap_or(&device.endpoint_id)
}

fn row(device: &DevicePresenceView, via: Option<&str>) -> Value {
    json!({
        "device": name(device),
        "state": links::state_label(&device.state, device.reason.as_deref()),
        "reason": device.reason.as_ref().map(|reason| reason.replace('_', " ")),
        "contact": device.last_contact.map(format_timestamp),
        "interval": device.interval_ms.map(format_duration),
        "muted": device.muted_until.map(format_timestamp),
        "outstanding": device.outstanding,
        "round_trip": device.round_trip_ms.map(|ms| format!("{ms} ms")),
        "certificate": device.keys.last().and_then(|key| key.certificate.as_ref()),
        "keys": device.keys.len(),
        "via": via,
        "labels": label_text(device.labels.iter().map(|(name, value)| (name, value.as_str()))),
    })
}

fn print_device(
    context: &Context,
    detail: &DeviceDetail,
    with_contacts: bool,
) -> Result<(), Failure> {
    if context.format == Format::Json {
        return Ok(output::write(&output::json(&json!(detail)))?);
    }
    let mut record = row(&detail.presence, None);
    record["documents"] = detail.outstanding_documents.join(", ").into();
    record["budget"] = json!(detail.presence.hourly_budget_bytes.map(format_size));
    record["reason"] = json!(detail.presence.explanation);
    let further =
        [LABELS_COLUMN, ("BUDGET PER HOUR", "/budget"), ("UNDELIVERED DOCUMENTS", "/documents")];
    context.print_record(&[&COLUMNS[..COLUMNS.len() - 2], &further].concat(), &record)?;
    let keys = detail.presence.keys.iter().rev().map(|key| {
        let change = key.change.as_ref().zip(key.changed_at.map(format_timestamp));
        json!({
            "key": key.endpoint_id,
            "node_id": key.node_id,
            "certificate": key.certificate,
            "last_seen": if key.connected { Some("now".into()) } else { key.last_seen.map(format_timestamp) },
            "undelivered": key.undelivered,
            "status": change.map_or_else(|| "current".into(), |(change, at)| format!("{change} at {at}")),
        })
    });
    context.print_details(KEY_COLUMNS, &keys.collect::<Vec<_>>())?;
    let contacts = detail.contacts.iter().rev().filter(|_| with_contacts).map(|hour| {
        json!({
            "hour": format_timestamp(hour.began_at),
            "minutes": hour.minutes.len(),
            "connections": hour.connections,
            "received": format_size(hour.received_bytes),
            "round_trip": hour.round_trip_ms.map(|ms| format!("{ms} ms")),
            "loss": hour.loss.map(|loss| format!("{:.1} %", loss * 100.0)),
        })
    });
    context.print_details(CONTACT_COLUMNS, &contacts.collect::<Vec<_>>())
}

fn print_formation(context: &Context, presence: &FormationPresence) -> Result<(), Failure> {
    let mut record = json!(presence);
    if context.format == Format::Table {
        record["interval"] = json!(presence.interval_ms.map(format_duration));
        record["until"] = json!(presence.muted_until.map(format_timestamp));
    }
    let columns = [
        ("EXPECTED EVERY", "/interval"),
        ("HEARTBEAT COLLECTION", "/heartbeat_collection"),
        ("MUTED UNTIL", "/until"),
        ("CONNECTED", "/connected"),
        ("DISCONNECTED", "/disconnected"),
        ("SILENT", "/silent"),
        ("SILENT AND MUTED", "/muted"),
        ("RETIRED", "/retired"),
        ("NEVER SEEN", "/never_seen"),
        ("NOT ENROLLED", "/not_enrolled"),
    ];
    context.print_record(&columns, &record)?;
    for unmatched in presence.selectors.iter().filter(|one| one.devices == 0) {
        eprintln!("warning: no device matches `{}` at present", unmatched.selector);
    }
    let selectors = presence.selectors.iter().map(|one| {
        json!({
            "selector": one.selector,
            "devices": one.devices,
            "interval": one.interval_ms.map(format_duration),
            "muted": one.muted_until.map(format_timestamp),
        })
    });
    context.print_details(SELECTOR_COLUMNS, &selectors.collect::<Vec<_>>())
}
