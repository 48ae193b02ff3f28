//! How a node treats its peers: with patience, or as published nodes do.
//!
//! | | gentle | peat-mesh 0.6 | peat-protocol |
//! |---|---|---|---|
//! | streams of a peer at a time | 128 | 100 | 100 |
//! | while it can't answer | reads on | keeps the stream open | keeps the stream open |
//! | sends | a stream for each frame | a stream for each document | batches, all on one stream |
//! | offers everything | when a peer connects, every 5 s | every 5 s | when a peer connects |
//! | a change of its own | is pushed | waits for the next 5 s | is pushed, 50 ms later again |
//! | a change that a peer sent | is pushed to the others | waits for the next 5 s | is pushed to all |
//! | a peer that five syncs in a row failed with | makes no difference | is offered nothing any more | only gets changes |
//! | a second connection to a peer | is used, too | takes the place of the first | one is closed |
//! | a peer is lost after | 30 s | 30 s | 5 s |
//! | history of latest-only documents | one change | grows | grows |
//! | a snapshot of a deleted document | is refused | revives it | revives it |

use std::time::Duration;

use iroh::endpoint::QuicTransportConfig;

use super::document::Form;
use super::published::breaker::FAILURES_MAX;
use crate::dialect::Dialect;

/// How many streams of a connection published nodes take at a time.
pub const PUBLISHED_STREAMS_MAX: u32 = 100;
/// How long nodes of peat-mesh 0.6 believe in a connection from which nothing comes.
const PEAT_MESH_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const PEAT_MESH_KEEP_ALIVE: Duration = Duration::from_secs(5);
/// How long a device with peat-protocol keeps a silent connection.
const PEAT_PROTOCOL_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
const PEAT_PROTOCOL_KEEP_ALIVE: Duration = Duration::from_secs(1);
/// How old a device lets a connection grow.
const PEAT_PROTOCOL_CONNECTION_AGE_MAX: Duration = Duration::from_secs(60);

/// How a node treats its peers. The table above compares them.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Habits {
    /// The node keeps reading however much it has to send, and forgives every failure.
    #[default]
    Gentle,
    /// As nodes of peat-mesh 0.6.
    PeatMesh(PeatMesh),
    /// As devices with peat-protocol 0.9.0-rc.1, ATAK plugins for example.
    PeatProtocol(PeatProtocol),
}

/// What may differ between nodes of peat-mesh 0.6.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct PeatMesh {
    /// The handshake of both dialled and accepted connections. With [`Dialect::Unversioned`]
    /// dialling can't succeed: the node waits for a challenge on a stream that the other side
    /// doesn't know of.
    pub dialect: Dialect,
    /// Whether the node pushes its own changes, and everything to a new peer, as applications on
    /// the library do. The stock node leaves both to its next poll.
    pub pushes: bool,
    /// Whether the node offers everything every 5 s, as the stock node does.
    pub polls: bool,
    /// After how many failures in a row the node gives a peer up: its `CIRCUIT_FAILURE_THRESHOLD`.
    pub failures_max: u32,
    /// How many streams of a connection the node takes at a time.
    pub streams_max: u32,
    /// How long the node keeps a connection from which nothing comes.
    pub idle_timeout: Duration,
}

impl Default for PeatMesh {
    fn default() -> Self {
        Self {
            dialect: Dialect::Versioned,
            pushes: false,
            polls: true,
            failures_max: FAILURES_MAX,
            streams_max: PUBLISHED_STREAMS_MAX,
            idle_timeout: PEAT_MESH_IDLE_TIMEOUT,
        }
    }
}

/// What may differ between devices with peat-protocol.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct PeatProtocol {
    /// Whether the device writes documents as its document API does: all fields as JSON in one
    /// value, `data`, of bytes.
    pub wraps_documents: bool,
    /// Whether changes also go out in batches, 50 ms later. Without batches, a change within 2 s after the last push of its
    /// document stays with the device.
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

impl Habits {
    /// Returns the form in which the node rewrites a document. Gentle nodes keep one change of a
    /// latest-only document, as published nodes do since 0.9.0-rc.50.
    pub(super) fn form(self, is_latest_only: bool) -> Form {
        match self {
            Self::Gentle if is_latest_only => Form::Rebased,
            Self::PeatProtocol(PeatProtocol { wraps_documents: true, .. }) => Form::Wrapped,
            _ => Form::Growing,
        }
    }

    /// Returns after how many failures in a row the node gives a peer up.
    pub(super) fn failures_max(self) -> u32 {
        match self {
            Self::PeatMesh(PeatMesh { failures_max, .. }) => failures_max,
            Self::Gentle | Self::PeatProtocol(_) => FAILURES_MAX,
        }
    }

    /// Returns the limits of the node's connections, where they aren't the gateway's own.
    pub(super) fn transport(self) -> Option<QuicTransportConfig> {
        let (streams_max, idle_timeout, keep_alive) = match self {
            Self::Gentle => return None,
            Self::PeatMesh(PeatMesh { streams_max, idle_timeout, .. }) => {
                // Tests shorten the timeout, and connections that are alive are to outlast it.
                (streams_max, idle_timeout, PEAT_MESH_KEEP_ALIVE.min(idle_timeout / 3))
            }
            Self::PeatProtocol(_) => {
                (PUBLISHED_STREAMS_MAX, PEAT_PROTOCOL_IDLE_TIMEOUT, PEAT_PROTOCOL_KEEP_ALIVE)
            }
        };
        // A timeout that QUIC can't express is as good as none.
        let idle_timeout = idle_timeout.try_into().ok();
        let transport = QuicTransportConfig::builder()
            .max_concurrent_bidi_streams(streams_max.into())
            .max_idle_timeout(idle_timeout)
            .keep_alive_interval(keep_alive)
            .build();
        Some(transport)
    }
}
