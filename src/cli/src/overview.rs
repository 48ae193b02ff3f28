//! `search` and `watch`.

use clap::Args;
use clap::builder::TypedValueParser;
use peat_gateway_api_types::SearchHit;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::{SearchQuery, Topic, Topics, WatchQuery};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::Value;

use super::fields::columns;
use super::input::one_of;
use super::output::Column;
use super::{Connection, Exit, Failure, output};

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
    #[arg(long, value_delimiter = ',', default_value = "changed", value_parser = topic())]
    topics: Vec<Topic>,
}

fn topic() -> impl TypedValueParser<Value = Topic> {
    one_of([("changed", Topic::Changed), ("flow", Topic::Flow), ("cluster", Topic::Cluster)])
}

const HITS: &[Column] = columns! { SearchHit:
    ("KIND", kind),
    ("NAME", name),
    ("ORG", org_id),
    ("FORMATION", app_id),
    ("PATH", path),
};

/// Prints the search results.
pub(super) async fn search(arguments: SearchArguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    context
        .list_in_order(requests::search().query(&SearchQuery { q: Some(arguments.text) }), HITS)
        .await
}

/// Prints each message as a line of JSON, until stdout is closed or the node closes the stream.
pub(super) async fn watch(arguments: WatchArguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org_id = context.optional_org(arguments.org).await?;
    let query = WatchQuery { topics: Some(Topics(arguments.topics)), org_id, after: None };
    let mut stream = context.client.stream(requests::watch().query(&query)).await?;
    let mut pending = Vec::new();
    while !output::is_closed() {
        let chunk = stream.chunk().await?;
        pending.extend(chunk.ok_or_else(|| {
            Failure::new(Exit::Unavailable, "the node closed the stream; run `watch` again")
        })?);
        while let Some(end) = pending.windows(2).position(|pair| pair == b"\n\n") {
            let message: Vec<u8> = pending.drain(..end + 2).collect();
            if let Some(message) = read_message(&String::from_utf8_lossy(&message)) {
                output::write(&format!("{}\n", replace_invisible(&message.to_string())))?;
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
