//! `ready`: the health check of an image that has no other HTTP client.

use peat_gateway_config::Process;

use super::output::{self, Column};
use super::{Call, Connection, Exit, Failure};

const COLUMNS: &[Column] = &[("STATUS", "/status"), ("VERSION", "/version")];

/// Asks a node whether it can serve.
///
/// # Errors
/// The node can't be reached, or isn't ready; the message has the node's reason.
pub(super) async fn run(connection: Connection) -> Result<(), Failure> {
    let session = connection.open(&Process)?;
    let answer = session.client.call(Call::get(&["readyz"])).await;
    let answer = answer.map_err(|error| Failure::new(Exit::Failed, error.to_string()))?;
    Ok(output::write(&session.record(COLUMNS, &answer.body))?)
}
