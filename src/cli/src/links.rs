//! `device list --links`, `formation budget`, `check`, `dismiss` and `transfers`: the links between the gateway and devices.

use clap::Args;
use peat_gateway_api_types::query::SelectorQuery;
use peat_gateway_api_types::{LinkBudget, LinkSelection, LinkView, WaitingTransfer};
use peat_gateway_client::requests;
use serde_json::{Value, json};

use super::amount::{self, format_size, format_timestamp};
use super::fields::{columns, field, items};
use super::leading::FormationArgument;
use super::output::{self, Column, Format};
use super::{Context, Failure};

/// The hexadecimal digits of an endpoint ID that name a device in a sentence, as in Peat's own logs.
const SHORT_ID_DIGITS: usize = 10;

const COLUMNS: &[Column] = &[
    ("DEVICE", "/device"),
    ("STATE", "/state"),
    ("REASON", "/reason"),
    ("OUTSTANDING", "/outstanding"),
    ("RECEIVED", "/received"),
    ("SENT", "/sent"),
    ("ROUND TRIP", "/round_trip"),
    ("LOSS", "/loss"),
    ("RECONNECTS", "/reconnects"),
    ("LAST CHECK", "/checked"),
    ("BUDGET USED", "/budget"),
    ("DISCONNECTED AT", "/disconnected"),
];

const TRANSFER_COLUMNS: &[Column] = columns! { WaitingTransfer:
    ("DISTRIBUTION", distribution_id),
    ("DOCUMENT", doc_id),
    ("MODIFIED", last_modified),
};

/// The links that a command acts on.
#[derive(Args, Debug)]
pub(super) struct Devices {
    #[command(flatten)]
    app: FormationArgument,
    /// Only this device, by node ID or endpoint ID
    #[arg(long)]
    device: Option<String>,
}

impl Devices {
    fn selection(&self) -> LinkSelection {
        let mut selection = LinkSelection::default();
        selection.device.clone_from(&self.device);
        selection
    }
}

/// Arguments of `formation budget`.
#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("change"))]
#[command(mut_arg("device", |device| device.requires("change")))]
pub(super) struct Budget {
    #[command(flatten)]
    devices: Devices,
    /// Maximum traffic per device and hour, such as 200kB
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes, group = "change")]
    per_hour: Option<u64>,
    /// Remove the budget. A device then has the formation's
    #[arg(long, group = "change")]
    remove: bool,
}

/// Prints a formation's links.
pub(super) async fn list(
    context: &Context,
    org: &str,
    app: &str,
    selector: &SelectorQuery,
) -> Result<(), Failure> {
    let response = context.client.list(requests::list_links(org, app).query(selector)).await?;
    let links = items(response.json());
    let text = match context.format {
        Format::Json => context.rows(COLUMNS, links),
        Format::Table => {
            let rows = Vec::from_iter(links.iter().map(row));
            context.rows(COLUMNS, &context.by_name(COLUMNS, &rows))
        }
    };
    Ok(output::write(&text)?)
}

fn row(link: &Value) -> Value {
    let name = field!(LinkView: node_id).decode(link).flatten();
    let budget = field!(LinkView: hourly_budget_bytes).decode(link).flatten().map(|budget| {
        let spent = field!(LinkView: budget_spent_bytes).decode(link).unwrap_or(0);
        format!("{} of {}", format_size(spent), format_size(budget))
    });
    let round_trip = field!(LinkView: round_trip_ms).decode(link).flatten();
    let loss = field!(LinkView: loss).decode(link).flatten();
    let is_checking = field!(LinkView: checking).decode(link) == Some(true);
    let checked_at = field!(LinkView: checked_at).decode(link).flatten().unwrap_or(0);
    let reason = field!(LinkView: reason).decode(link).flatten();
    let mut state = field!(LinkView: state).decode(link).flatten();
    // Gateways before 0.1.2 report only the connection.
    if state.is_none() && reason.is_none() {
        let is_connected = unreachable_since(link).is_none();
        state = Some(if is_connected { "connected" } else { "disconnected" }.to_owned());
    }
    json!({
        "device": name.or_else(|| field!(LinkView: endpoint_id).decode(link)),
        "state": state.map(|state| state_label(&state, reason.as_deref())),
        "reason": reason.map(|reason| reason.replace('_', " ")),
        "disconnected": unreachable_since(link),
        "outstanding": field!(LinkView: outstanding).json(link),
        "received": field!(LinkView: received_bytes).decode(link).map(format_size),
        "sent": field!(LinkView: sent_bytes).decode(link).map(format_size),
        "round_trip": round_trip.map(|ms| format!("{ms} ms")),
        "loss": loss.map(|loss| format!("{:.1} %", loss * 100.0)),
        "reconnects": field!(LinkView: reconnects).json(link),
        "checked": if is_checking { "checking".to_owned() } else { format_timestamp(checked_at) },
        "budget": budget,
    })
}

/// Returns how tables show a device's state.
pub(super) fn state_label(state: &str, reason: Option<&str>) -> String {
    if reason == Some("relayed") { "relayed".to_owned() } else { state.replace('_', " ") }
}

fn unreachable_since(link: &Value) -> Option<String> {
    let is_connected = field!(LinkView: connected).decode(link)?;
    field!(LinkView: last_seen).decode(link).filter(|_| !is_connected).map(format_timestamp)
}

/// Describes what the gateway still needs from a device; `None` if it needs nothing.
pub(super) fn describe_progress(link: &Value) -> Option<String> {
    let name = match field!(LinkView: node_id).json(link) {
        Value::Null => {
            field!(LinkView: endpoint_id).text(link).chars().take(SHORT_ID_DIGITS).collect()
        }
        _ => field!(LinkView: node_id).text(link),
    };
    let progress = match field!(LinkView: outstanding).decode(link)? {
        0 if field!(LinkView: checking).decode(link)? => {
            format!("checking {name} for missed updates")
        }
        0 => return None,
        count => format!("{count} outstanding on {name}"),
    };
    let budget = field!(LinkView: hourly_budget_bytes).decode(link).flatten();
    let spent = field!(LinkView: budget_spent_bytes).decode(link);
    Some(match unreachable_since(link) {
        Some(since) => format!("{progress}, unreachable since {since}"),
        None if budget.is_some() && spent >= budget => {
            format!("{progress}, this hour's budget is spent")
        }
        None => progress,
    })
}

/// Prints a formation's budget, or changes it or a device's.
pub(super) async fn budget(context: &Context, org: &str, budget: Budget) -> Result<(), Failure> {
    let app = budget.devices.app.id();
    let mut body = LinkBudget::default();
    body.device = budget.devices.device;
    body.hourly_bytes = budget.per_hour;
    let request = if budget.remove || budget.per_hour.is_some() {
        requests::set_link_budget(org, app, &body)
    } else {
        requests::get_link_budget(org, app)
    };
    let budget = context.client.send(request).await?.into_json();
    if context.format == Format::Json {
        return Ok(output::write(&output::json(&budget))?);
    }
    let per_hour = field!(LinkBudget: hourly_bytes).decode(&budget).flatten().map(format_size);
    let absent = if body.device.is_some() { "the formation's" } else { "unlimited" };
    let row = json!({
        "device": body.device.as_deref().unwrap_or("each without its own budget"),
        "per_hour": per_hour.as_deref().unwrap_or(absent),
    });
    context.print_record(&[("DEVICE", "/device"), ("PER HOUR", "/per_hour")], &row)
}

/// Requests a check.
pub(super) async fn check(context: &Context, org: &str, devices: &Devices) -> Result<(), Failure> {
    let app = devices.app.id();
    context.client.send(requests::check_links(org, &app, &devices.selection())).await?;
    eprintln!("Check requested. `device list {app} --links --org {org}` shows its progress.");
    Ok(())
}

/// Gives up on outstanding documents.
pub(super) async fn dismiss(
    context: &Context,
    org: &str,
    devices: &Devices,
) -> Result<(), Failure> {
    let request = requests::dismiss_outstanding(org, devices.app.id(), &devices.selection());
    context.client.send(request).await?;
    eprintln!("Dismissed. If a device returns, its documents are still fetched.");
    Ok(())
}

/// Prints the file transfers that wait for the gateway.
pub(super) async fn transfers(context: &Context, org: &str, app: &str) -> Result<(), Failure> {
    let transfers = context.client.send(requests::list_waiting_transfers(org, app)).await?;
    let transfers = items(transfers.json());
    output::write(&context.rows(TRANSFER_COLUMNS, transfers))?;
    if !transfers.is_empty() {
        eprintln!("warning: {}", describe_transfers(transfers.len()));
    }
    Ok(())
}

/// Explains waiting transfers, with the remedy.
pub(super) fn describe_transfers(count: usize) -> String {
    let subject = if count == 1 { "file transfer waits" } else { "file transfers wait" };
    format!(
        "{count} {subject} for the gateway, which doesn't fetch files. peat-node rejects new transfers while four \
         are unfinished; set PEAT_NODE_ATTACHMENT_QUEUE_WHEN_FULL=true on the senders"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_names_the_device_and_what_holds_it_up() {
        let describe = |change: fn(&mut LinkView)| {
            let mut link = LinkView::default();
            link.endpoint_id = "ab".repeat(32);
            link.connected = true;
            link.last_seen = 1_800_000_000_000;
            link.budget_spent_bytes = 10;
            change(&mut link);
            describe_progress(&json!(link))
        };
        assert_eq!(describe(|_| {}), None);
        assert_eq!(describe(|link| link.connected = false), None);
        assert_eq!(
            describe(|link| link.checking = true).unwrap(),
            "checking ababababab for missed updates"
        );
        assert_eq!(
            describe(|link| {
                link.outstanding = 3;
                link.hourly_budget_bytes = Some(10);
            })
            .unwrap(),
            "3 outstanding on ababababab, this hour's budget is spent"
        );
        let lost = describe(|link| {
            link.outstanding = 805;
            link.connected = false;
            link.node_id = Some("unit-7".into());
        });
        assert_eq!(
            lost.unwrap(),
            "805 outstanding on unit-7, unreachable since 2027-01-15T08:00:00Z"
        );
    }
}
