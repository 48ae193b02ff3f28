//! `search` and `watch`, plus shared helpers for listing across formations and for dry-run deletions.

use clap::Args;
use peat_gateway_api_types::invisible_chars::with_marks;
use peat_gateway_config::Process;
use serde_json::Value;

use super::confirm::Confirm;
use super::output::Column;
use super::{Call, Connection, Exit, Failure, Session, output};

/// Arguments of `search`.
#[derive(Args, Debug)]
pub struct SearchArguments {
    #[command(flatten)]
    connection: Connection,
    /// Prefix of an ID or a name, or at least 8 digits of a device's key
    text: String,
}

/// Arguments of `watch`.
#[derive(Args, Debug)]
pub struct WatchArguments {
    #[command(flatten)]
    connection: Connection,
    /// Only this organization
    #[arg(long)]
    org: Option<String>,
    /// Topics to print
    #[arg(long, value_delimiter = ',', default_value = "changed", value_parser = ["changed", "flow", "cluster"])]
    topics: Vec<String>,
}

const HITS: &[Column] = &[
    ("KIND", "/kind"),
    ("NAME", "/name"),
    ("ORG", "/org_id"),
    ("FORMATION", "/app_id"),
    ("PATH", "/path"),
];

const REMOVAL: &[Column] = &[
    ("FORMATIONS", "/formations"),
    ("CERTIFICATES", "/certificates"),
    ("TOKENS", "/tokens"),
    ("PENDING DEVICES", "/waiting_devices"),
    ("DOCUMENTS", "/documents"),
    ("SINKS", "/sinks"),
    ("DEAD LETTERS", "/dead_letters"),
    ("UNDELIVERED EVENTS", "/undelivered_events"),
];

/// Prints the search results.
pub(super) async fn search(arguments: SearchArguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let hits = session.client.list(Call::get(&["search"]).query("q", arguments.text)).await?;
    Ok(output::write(&session.rows(HITS, &hits))?)
}

/// Prints each message as a line of JSON, until stdout is closed or the node closes the stream.
pub(super) async fn watch(arguments: WatchArguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let call = Call::get(&["watch"]).query("topics", arguments.topics.join(","));
    let mut stream = session.client.stream(with(call, "org_id", arguments.org)).await?;
    let mut pending = Vec::new();
    while !output::is_closed() {
        let chunk = stream.chunk().await?;
        pending.extend(chunk.ok_or_else(|| {
            Failure::new(Exit::Unavailable, "the node closed the stream; run `watch` again")
        })?);
        while let Some(end) = pending.windows(2).position(|pair| pair == b"\n\n") {
            let message: Vec<u8> = pending.drain(..end + 2).collect();
            if let Some(message) = read_message(&String::from_utf8_lossy(&message)) {
                output::write(&format!("{}\n", with_marks(&message.to_string())))?;
            }
        }
    }
    Ok(())
}

/// Parses a server-sent event. Returns `None` for a comment.
fn read_message(text: &str) -> Option<Value> {
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let json = |name| serde_json::from_str::<Value>(field(name)?).ok();
    Some(
        serde_json::json!({ "event": field("event:")?, "index": json("id:")?, "data": json("data:")? }),
    )
}

/// Adds a query parameter if `value` is present.
pub(super) fn with(call: Call, name: &str, value: Option<impl ToString>) -> Call {
    value.into_iter().fold(call, |call, value| call.query(name, value))
}

/// Prints a list that spans formations, prefixing each row with its organization and formation.
pub(super) async fn list(
    session: &Session,
    call: Call,
    org: Option<String>,
    columns: &[Column],
) -> Result<(), Failure> {
    let rows = session.client.list(with(call, "org_id", org)).await?;
    let columns = [&[("ORG", "/org_id"), ("FORMATION", "/app_id")], columns].concat();
    Ok(output::write(&session.rows(&columns, &rows))?)
}

/// The `--dry-run` option of delete commands.
#[derive(Args, Debug)]
pub(super) struct DryRun {
    /// Show what would be removed without deleting anything
    #[arg(long)]
    dry_run: bool,
}

impl DryRun {
    /// Sends a delete request, or prints what it would remove.
    pub(super) async fn delete(&self, session: &Session, call: Call) -> Result<(), Failure> {
        let answer =
            session.client.call(with(call, "dry_run", self.dry_run.then_some(true))).await?;
        if self.dry_run {
            output::write(&session.record(REMOVAL, &answer.body))?;
        }
        Ok(())
    }

    /// Like [`DryRun::delete`], but first asks whether to disconnect the devices that are affected.
    pub(super) async fn delete_confirmed(
        &self,
        session: &Session,
        call: Call,
        confirm: &Confirm,
    ) -> Result<(), Failure> {
        if !self.dry_run {
            match session.client.call(call.clone().query("dry_run", true)).await {
                Ok(preview) => {
                    confirm.devices(
                        preview.body["connected_devices"].as_array().map_or(&[], Vec::as_slice),
                    )?;
                }
                // The first release has no dry run, and rejects the parameter.
                Err(error) if error.exit() == Exit::Refused => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.delete(session, call).await
    }
}
