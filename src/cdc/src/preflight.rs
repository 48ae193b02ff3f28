//! Checks on any node whether it could deliver to a sink if it were the leader.

use std::time::Duration;

use peat_gateway_cluster::Handle;
use peat_gateway_host::causes::chain;
use peat_gateway_keys::Keyring;
use peat_gateway_state::record::Sink;

use crate::journal::decrypt_credentials;
use crate::sinks::{NodeSettings, Settings, reachability};

/// Returns whether the sink's destination responds to a probe. Takes at most twice the `timeout`.
///
/// # Errors
/// A failure of this node itself, described for the log: it can't decrypt the credentials, can't write to the directory,
/// or lacks a feature, a setting or the outbound policy's permission.
pub async fn check_sink(
    handle: &Handle,
    keyring: &Keyring,
    node: &NodeSettings,
    sink: &Sink,
    timeout: Duration,
) -> Result<bool, String> {
    let mut settings = Settings::read(&sink.sink_type).map_err(|error| chain(&error))?;
    if settings.http_server().is_some() {
        settings.keep_route(&handle.local_view(), sink).map_err(|error| chain(&error))?;
    }
    match tokio::time::timeout(timeout, decrypt_credentials(handle, keyring, sink)).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => return Err(chain(&error)),
        Err(_) => return Err("timed out decrypting the credentials".to_owned()),
    }
    reachability::probe(&sink.org_id, &settings, node, timeout).await.map_err(|error| chain(&error))
}
