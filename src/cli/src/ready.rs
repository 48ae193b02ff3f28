//! `ready`: a health check for container images that have no other HTTP client.

use peat_gateway_config::Process;

use super::output::{self, Column};
use super::{Call, Connection, Exit, Failure};

const COLUMNS: &[Column] = &[("STATUS", "/status"), ("VERSION", "/version")];

/// Checks whether a node is ready.
///
/// # Errors
/// The node is unreachable or not ready. The message includes the node's reason.
pub(super) async fn run(connection: Connection) -> Result<(), Failure> {
    let session = connection.open(&Process)?;
    let answer = session.client.call(Call::get(&["readyz"])).await;
    let answer = answer.map_err(|error| Failure::new(Exit::Failed, error.to_string()))?;
    Ok(output::write(&session.record(COLUMNS, &answer.body))?)
}
