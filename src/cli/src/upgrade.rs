//! `cluster upgrade`, which enables a newer build's commands, and `cluster settings`.

use clap::Args;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::{
    RaisedView, SettingsPatch, SettingsView, UpgradeOrder, UpgradeView, Who,
};
use peat_gateway_client::requests;

use super::fields::columns;
use super::input::one_of;
use super::output::{Column, Format};
use super::{Context, Failure, durations, output, security};

#[derive(Args, Debug)]
pub(super) struct Changes {
    /// Whether the leader finishes an upgrade automatically or waits for an operator
    #[arg(long, value_parser = one_of([("auto", Who::Auto), ("manual", Who::Manual)]))]
    upgrade: Option<Who>,
    /// Retention of idempotency keys, such as 24h; a number without a unit is in ms
    #[arg(long, value_name = "TIME", value_parser = durations::MILLISECONDS)]
    idempotency_retention_ms: Option<u64>,
    /// Retention of delivered journal rows, such as 1h; a number without a unit is in ms
    #[arg(long, value_name = "TIME", value_parser = durations::MILLISECONDS)]
    journal_retention_ms: Option<u64>,
    #[command(flatten)]
    security: security::SecurityChanges,
}

const SETTINGS: &[Column] = columns! { SettingsView:
    ("version", version),
    ("upgrade", upgrade),
    ("idempotency_retention_ms", idempotency_retention_ms),
    ("journal_retention_ms", journal_retention_ms),
};

/// Finishes an upgrade.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn upgrade(context: &Context, without: Vec<String>) -> Result<(), Failure> {
    let response = context.client.send(requests::finish_upgrade(&UpgradeOrder { without })).await?;
    let text = match context.format {
        Format::Json => output::json(response.json()),
        Format::Table => match response.decode()? {
            RaisedView { from, to } if from == to => format!(
                "nothing to finish: the cluster is at version {to}, the latest that every member supports\n"
            ),
            RaisedView { from, to } => {
                format!("upgraded the cluster to version {to} from {from}\n")
            }
        },
    };
    Ok(output::write(&text)?)
}

/// Shows or changes the settings.
pub(super) async fn settings(context: &Context, changes: Changes) -> Result<(), Failure> {
    let Changes { upgrade, idempotency_retention_ms, journal_retention_ms, security } = changes;
    let security_patch = security.patch()?;
    let security = security::update(&context.client, &security_patch).await?;
    let request = match (upgrade, idempotency_retention_ms, journal_retention_ms) {
        (None, None, None) => requests::get_settings(),
        _ => requests::update_settings(&SettingsPatch {
            idempotency_retention_ms,
            journal_retention_ms,
            upgrade,
        }),
    };
    let mut settings = context.client.send(request).await?.into_json();
    let set = security::COLUMNS.iter().filter(|(name, _)| security.contains_key(*name));
    let columns = Vec::from_iter(SETTINGS.iter().chain(set).copied());
    if let Some(settings) = settings.as_object_mut() {
        settings.extend(security);
    }
    context.print_record(&columns, &settings)?;
    if let Some(entries) = settings["outbound_allow"].as_array()
        && context.format == Format::Table
    {
        let lines = Vec::from_iter(entries.iter().map(|entry| output::full_cell(Some(entry))));
        output::write(&format!("\noutbound_allow\n{}\n", lines.join("\n")))?;
    }
    if let Some(notice) = settings["sign_in_notice"].as_str()
        && context.format == Format::Table
    {
        output::write(&format!("\nsign_in_notice\n{}\n", security::printable_lines(notice)))?;
    }
    for (name, value) in &security_patch {
        if let Some(duration) = durations::spell_out_field(name, value) {
            eprintln!("{name} is {duration}.");
        }
    }
    if let Some(age) = idempotency_retention_ms.map(durations::spell_out) {
        eprintln!("Idempotency keys are kept for {age}.");
    }
    if let Some(age) = journal_retention_ms.map(durations::spell_out) {
        eprintln!("Delivered events are kept for {age}.");
    }
    Ok(())
}

/// Describes what an upgrade is waiting for, one item per line.
pub(super) fn describe(upgrade: &UpgradeView) -> String {
    let UpgradeView { to, held_back_by, automatic_in_ms } = upgrade;
    if !held_back_by.is_empty() {
        let lines: String = held_back_by
            .iter()
            .map(|reason| format!("  {}\n", replace_invisible(reason)))
            .collect();
        return format!("upgrade to version {to} is blocked by\n{lines}");
    }
    match automatic_in_ms {
        Some(wait_ms) => format!(
            "upgrade to version {to} finishes in {} s; run `peat-gateway cluster upgrade` to finish it now\n",
            wait_ms.div_ceil(1000)
        ),
        None => format!("upgrade to version {to} is waiting for `peat-gateway cluster upgrade`\n"),
    }
}
