//! Checks on any node whether it could deliver to a sink if it were the leader.

use std::time::Duration;

use peat_gateway_cluster::Handle;
use peat_gateway_keys::Keyring;
use peat_gateway_state::ReadError;
use peat_gateway_state::record::Sink;

use crate::journal::decrypt_credentials;
use crate::sinks::{Invalid, NodeSettings, Settings, reachability};

/// Why this node couldn't deliver to a sink, whatever its destination does.
#[derive(Debug, thiserror::Error)]
pub enum SinkCheckError {
    /// It can't write to the directory, or lacks a feature, a setting or the outbound policy's permission.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// It can't read its state.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// It can't decrypt the credentials.
    #[error(transparent)]
    Credentials(Box<dyn std::error::Error + Send + Sync>),
    /// Its key provider doesn't respond.
    #[error("timed out decrypting the credentials")]
    Timeout,
}

/// Returns whether the sink's destination responds to a probe. Takes at most twice the `timeout`.
///
/// # Errors
/// This node itself couldn't deliver to the sink.
pub async fn check_sink(
    handle: &Handle,
    keyring: &Keyring,
    node: &NodeSettings,
    sink: &Sink,
    timeout: Duration,
) -> Result<bool, SinkCheckError> {
    let mut settings = Settings::read(&sink.sink_type)?;
    if settings.http_server().is_some() {
        settings.keep_route(&handle.local_view(), sink)?;
    }
    let decrypted = tokio::time::timeout(timeout, decrypt_credentials(handle, keyring, sink)).await;
    decrypted
        .map_err(|_| SinkCheckError::Timeout)?
        .map_err(|error| SinkCheckError::Credentials(error.into()))?;
    Ok(reachability::probe(&sink.org_id, &settings, node, timeout).await?)
}
