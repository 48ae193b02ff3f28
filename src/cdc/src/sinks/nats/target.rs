//! Where a NATS sink publishes, and the bounds of publishing.

use std::time::Duration;

use peat_gateway_state::ids::OrgId;

/// How long an ack may take before the event is published again.
pub(super) const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// Lanes, each with at most one message without an ack.
pub(super) const LANES: usize = 256;

/// Where a sink's messages go.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    /// `nats://host:port` or `tls://host:port`; several of one cluster are separated by commas, and each is tried.
    pub(crate) url: String,
    /// First token of all subjects.
    pub(crate) org: OrgId,
    /// The subject's tokens after the organisation.
    pub(crate) prefix: String,
    /// Replicas of a stream that has to be created.
    pub(crate) replicas: usize,
}
