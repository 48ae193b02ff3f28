//! Behavior profiles of a simulated device: gentle (tolerant of peers), or imitating a released library.
//!
//! | | gentle | peat-mesh 0.6 | peat-protocol |
//! |---|---|---|---|
//! | concurrent streams per peer | 128 | 100 | 100 |
//! | while it can't reply | keeps reading | keeps the stream open | keeps the stream open |
//! | sends | a stream for each frame | a stream for each document | batches, all on one stream |
//! | offers all documents | when a peer connects, every 5 s | every 5 s | when a peer connects |
//! | a local change | is pushed | waits for the next 5 s poll | is pushed, and again 50 ms later |
//! | a change from a peer | is pushed to the others | waits for the next 5 s poll | is pushed to all |
//! | a peer after five consecutive failed syncs | is unaffected | gets no more offers | gets only changes |
//! | a second connection to a peer | is also used | replaces the first | one is closed |
//! | idle timeout | 30 s | 30 s | 5 s |
//! | history of latest-only documents | one change | grows | grows |
//! | a snapshot of a deleted document | is rejected | restores it | restores it |
//!
//! peat-node is peat-mesh 0.6 without the poll; see [`PeatMesh::peat_node`].

use std::time::Duration;

use iroh::endpoint::QuicTransportConfig;

use super::document::Form;
use super::released::breaker::FAILURES_MAX;
use crate::dialect::Dialect;

/// The number of concurrent streams per connection that released library versions accept.
pub const RELEASED_STREAMS_MAX: u32 = 100;
/// The connection idle timeout of peat-mesh 0.6.
const PEAT_MESH_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const PEAT_MESH_KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The connection idle timeout of peat-protocol.
const PEAT_PROTOCOL_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
const PEAT_PROTOCOL_KEEP_ALIVE: Duration = Duration::from_secs(1);
/// The maximum connection age of peat-protocol.
const PEAT_PROTOCOL_CONNECTION_AGE_MAX: Duration = Duration::from_secs(60);

/// A device's behavior profile. The table in the module documentation compares them.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum PeerProfile {
    /// The device keeps reading regardless of how much it has to send, and tolerates every failure.
    #[default]
    Gentle,
    /// Imitates peat-mesh 0.6.
    PeatMesh(PeatMesh),
    /// Imitates peat-protocol 0.9.0-rc.1, which ATAK plugins use, for example.
    PeatProtocol(PeatProtocol),
}

/// Options for imitating peat-mesh 0.6.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct PeatMesh {
    /// The handshake of both dialed and accepted connections. With [`Dialect::Unversioned`], dialing can't
    /// succeed: the device waits for a challenge on a stream that the other side can't see.
    pub dialect: Dialect,
    /// Whether the device pushes its own changes, and all documents to a new peer, as applications built on the
    /// library do. The stock node leaves both to its next poll.
    pub pushes: bool,
    /// Whether the device offers all documents every 5 s, as the stock node does.
    pub polls: bool,
    /// The number of consecutive failures that opens a peer's circuit breaker: `CIRCUIT_FAILURE_THRESHOLD`.
    pub failures_max: u32,
    /// The number of concurrent streams per connection that the device accepts.
    pub streams_max: u32,
    /// The connection idle timeout.
    pub idle_timeout: Duration,
}

impl Default for PeatMesh {
    fn default() -> Self {
        Self {
            dialect: Dialect::Versioned,
            pushes: false,
            polls: true,
            failures_max: FAILURES_MAX,
            streams_max: RELEASED_STREAMS_MAX,
            idle_timeout: PEAT_MESH_IDLE_TIMEOUT,
        }
    }
}

impl PeatMesh {
    /// Imitates peat-node, which never polls. It pushes all documents to a new peer, as far as its rate limit allows,
    /// and each change to every peer but the one that it came from. It redials a lost peer every 5 s.
    #[must_use]
    pub fn peat_node() -> Self {
        Self { pushes: true, polls: false, ..Self::default() }
    }

    pub(super) fn is_peat_node(self) -> bool {
        self.pushes && !self.polls
    }
}

/// Options for imitating peat-protocol.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct PeatProtocol {
    /// Whether the device writes documents like the document API: all fields as JSON in one bytes value,
    /// `data`.
    pub wraps_documents: bool,
    /// Whether changes are also sent in batches, 50 ms later. Without batches, a change within 2 s after the
    /// last push of its document isn't sent.
    pub batches_changes: bool,
    /// Whether the device sends documents on a new connection before it authenticates, as happens
    /// to devices whose documents change in that moment.
    pub speaks_early: bool,
    /// The age at which the device closes a connection and dials again.
    pub connection_age_max: Duration,
}

impl Default for PeatProtocol {
    fn default() -> Self {
        Self {
            wraps_documents: false,
            batches_changes: true,
            speaks_early: false,
            connection_age_max: PEAT_PROTOCOL_CONNECTION_AGE_MAX,
        }
    }
}

impl PeerProfile {
    /// Returns the form in which the device rewrites a document. Gentle devices keep a single change of a
    /// latest-only document, as peat-mesh does since 0.9.0-rc.50.
    pub(super) fn form(self, is_latest_only: bool) -> Form {
        match self {
            Self::Gentle if is_latest_only => Form::Rebased,
            Self::PeatProtocol(PeatProtocol { wraps_documents: true, .. }) => Form::Wrapped,
            _ => Form::Growing,
        }
    }

    /// Returns the number of consecutive failures that opens a peer's circuit breaker.
    pub(super) fn failures_max(self) -> u32 {
        match self {
            Self::PeatMesh(PeatMesh { failures_max, .. }) => failures_max,
            Self::Gentle | Self::PeatProtocol(_) => FAILURES_MAX,
        }
    }

    /// Returns the device's transport limits, or `None` to use the gateway's.
    pub(super) fn transport(self) -> Option<QuicTransportConfig> {
        let (streams_max, idle_timeout, keep_alive) = match self {
            Self::Gentle => return None,
            Self::PeatMesh(PeatMesh { streams_max, idle_timeout, .. }) => {
                // Tests shorten the timeout, and live connections must outlast it.
                (streams_max, idle_timeout, PEAT_MESH_KEEP_ALIVE.min(idle_timeout / 3))
            }
            Self::PeatProtocol(_) => {
                (RELEASED_STREAMS_MAX, PEAT_PROTOCOL_IDLE_TIMEOUT, PEAT_PROTOCOL_KEEP_ALIVE)
            }
        };
        // A timeout that QUIC can't represent is treated as no timeout.
        let idle_timeout = idle_timeout.try_into().ok();
        let transport = QuicTransportConfig::builder()
            .max_concurrent_bidi_streams(streams_max.into())
            .max_idle_timeout(idle_timeout)
            .keep_alive_interval(keep_alive)
            .build();
        Some(transport)
    }
}
