//! Reports this node's keys to the cluster, so that the cluster never encrypts with a key that some node
//! doesn't have.

use std::time::Duration;

use peat_gateway_cluster::{Committed, Handle, ProposeError};
use peat_gateway_host::causes::chain;
use peat_gateway_state::command::ReportKeys;
use peat_gateway_state::{Actor, Command, Envelope, Outcome, ReadError, Rejection, query};
use tracing::debug;

use peat_gateway_keys::Keyring;

/// Timeout for a report, after which it is retried.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before retrying a failed report.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Why a report wasn't stored.
#[derive(Debug, thiserror::Error)]
enum ReportError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error("{}", .0.detail)]
    Rejected(Rejection),
}

/// Reports once the cluster is initialized, and again whenever the stored report differs. Runs
/// until dropped.
pub async fn run(handle: Handle, keyring: Keyring) {
    let keys = keyring.key_names();
    let mut changes = handle.changes();
    let mut configuration = None;
    loop {
        let newest = Some(changes.borrow_and_update().configuration);
        if newest != configuration {
            match report(&handle, &keys).await {
                Ok(()) => configuration = newest,
                Err(error) => {
                    debug!(reason = chain(&error), "failed to report this node's keys; retrying");
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
            }
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

async fn report(handle: &Handle, keys: &[String]) -> Result<(), ReportError> {
    let node = handle.node_id();
    let command = Command::ReportKeys(ReportKeys { node, keys: keys.to_vec() });
    if !query::is_initialized(&handle.local_view())? {
        // Writing the first settings triggers another report.
        return Ok(());
    }
    let known = query::node_keys(&handle.local_view())?;
    if known.iter().any(|known| known.node == node && known.keys == keys) {
        return Ok(());
    }
    let principal = format!("node:{node}");
    let actor = Actor { principal, source: String::new(), request_id: String::new(), method: None };
    match handle.propose(&Envelope::new(actor, command), REPORT_TIMEOUT).await? {
        Committed { outcome: Outcome::Rejected(rejection), .. } => {
            Err(ReportError::Rejected(rejection))
        }
        _ => Ok(()),
    }
}
