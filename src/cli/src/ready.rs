//! `ready`: a health check for container images that have no other HTTP client.

use peat_gateway_api_types::HealthView;
use peat_gateway_client::requests;
use peat_gateway_config::Process;

use super::fields::columns;
use super::output::Column;
use super::{Connection, Exit, Failure};

const COLUMNS: &[Column] = columns! { HealthView: ("STATUS", status), ("VERSION", version) };

/// Checks whether a node is ready.
///
/// # Errors
/// The node is unreachable or not ready. The message includes the node's reason.
pub(super) async fn run(connection: Connection) -> Result<(), Failure> {
    let context = connection.connect(&Process)?;
    let health = context.client.send(requests::readyz()).await;
    let health = health.map_err(|error| Failure::new(Exit::Failed, error.to_string()))?;
    context.print_record(COLUMNS, health.json())
}
