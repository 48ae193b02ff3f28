//! `org history`, `org set-retention` and `org remove-retention`: the size and the retention of document history.

use clap::Args;
use peat_gateway_api_types::{HistoryRetentionBody, HistoryView};
use peat_gateway_client::requests;
use serde_json::{Value, json};

use super::fields::field;
use super::{Context, Failure, Format, amount, confirm, durations, output};

/// The limits of a retention setting.
#[derive(Args, Debug)]
pub struct Limits {
    /// Delete history older than this, such as 90d. Should exceed the longest time that a device is offline
    #[arg(long, value_name = "DURATION", value_parser = durations::DAYS)]
    max_age: Option<u64>,
    /// Delete the oldest history while documents and their history exceed this size, such as 10GiB
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    max_bytes: Option<u64>,
}

impl Limits {
    /// Returns the setting, or `None` if no limit is specified.
    pub(crate) fn body(&self) -> Option<HistoryRetentionBody> {
        let body = HistoryRetentionBody { max_age_ms: self.max_age, max_bytes: self.max_bytes };
        (body != HistoryRetentionBody::default()).then_some(body)
    }

    /// Returns the setting.
    ///
    /// # Errors
    /// No limit is specified.
    pub(crate) fn required(&self) -> Result<HistoryRetentionBody, Failure> {
        self.body().ok_or_else(|| super::input::invalid("specify --max-age, --max-bytes or both"))
    }
}

/// Prints the size of an organization's history, and its retention setting.
///
/// # Errors
/// The gateway rejects the request or is unreachable.
pub(crate) async fn show(context: &Context, org: &str) -> Result<(), Failure> {
    print(context, context.client.send(requests::get_history(org)).await?.json())
}

/// Replaces the retention setting, after a confirmation if it deletes more than the current one.
///
/// # Errors
/// The operator declined, or the gateway rejects a request or is unreachable.
pub(crate) async fn set_retention(
    context: &Context,
    org: &str,
    mut retention: HistoryRetentionBody,
    merges: bool,
    if_match: Option<u64>,
    is_confirmed: bool,
) -> Result<(), Failure> {
    let history = context.client.send(requests::get_history(org)).await?.into_json();
    let current = field!(HistoryView: retention).decode(&history).flatten();
    let old = current.unwrap_or_default();
    let merged = HistoryRetentionBody {
        max_age_ms: retention.max_age_ms.or(old.max_age_ms),
        max_bytes: retention.max_bytes.or(old.max_bytes),
    };
    if merges {
        retention = merged;
    } else if merged != retention {
        eprintln!("warning: this removes the limit that it omits; to keep it, add --merge");
    }
    if retention.is_stricter_than(current.as_ref()) {
        eprintln!("{}", warning(org, retention));
        confirm::require(is_confirmed)?;
    }
    let request = requests::set_history_retention(org, &retention).if_match(if_match);
    print(context, context.client.send(request).await?.json())
}

fn warning(org: &str, retention: HistoryRetentionBody) -> String {
    let age = retention.max_age_ms.map(|ms| format!("older than {}", durations::spell_out(ms)));
    let size = retention.max_bytes.map(|bytes| format!("beyond {bytes} bytes"));
    let limits: Vec<String> = age.into_iter().chain(size).collect();
    format!(
        "This permanently deletes the history of {org}'s documents that is {}. Current content is kept.",
        limits.join(" or ")
    )
}

fn print(context: &Context, history: &Value) -> Result<(), Failure> {
    if context.format == Format::Json {
        return Ok(output::write(&output::json(history))?);
    }
    let or =
        |value: &Value, absent: &str| if value.is_null() { absent.into() } else { value.clone() };
    let age = field!(HistoryView: retention?.max_age_ms).decode(history).flatten();
    let oldest = field!(HistoryView: usage?.oldest_at).decode(history).flatten();
    let row = json!({
        "bytes": or(field!(HistoryView: usage?.bytes).json(history), "not measured"),
        "oldest": oldest.map(amount::format_timestamp),
        "max_age": age.map_or_else(|| "unlimited".to_owned(), durations::spell_out),
        "max_bytes": or(field!(HistoryView: retention?.max_bytes).json(history), "unlimited"),
        "over_limit": field!(HistoryView: usage?.over_limit).json(history),
    });
    let columns = [
        ("BYTES", "/bytes"),
        ("OLDEST CHANGE", "/oldest"),
        ("MAX AGE", "/max_age"),
        ("MAX BYTES", "/max_bytes"),
        ("OVER LIMIT", "/over_limit"),
    ];
    context.print_record(&columns, &row)
}
