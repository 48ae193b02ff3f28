//! The publish target of a NATS sink, and its limits.

use std::time::Duration;

use peat_gateway_api_types::NatsOptions;
use peat_gateway_state::ids::OrgId;

/// Timeout for an ack, after which the event is published again, and for the response to an API request.
pub(super) const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of lanes. Each has at most one unacknowledged message.
pub(super) const LANES: usize = 256;

/// Where a sink's messages go.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    /// `nats://host:port` or `tls://host:port`, or a comma-separated list of one cluster's servers to try.
    pub(crate) url: String,
    /// First token of all subjects.
    pub(crate) org: OrgId,
    /// The subject tokens that follow the organization.
    pub(crate) prefix: String,
    /// Number of replicas, if the stream has to be created.
    pub(crate) replicas: usize,
    /// Whether to ignore the other servers that a server announces, which the outbound policy hasn't checked.
    pub(crate) ignores_discovered: bool,
    /// The JetStream domain, and the size of a stream that has to be created.
    pub(crate) options: NatsOptions,
}
