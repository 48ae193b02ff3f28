//! The supported devices, and how they differ.

use std::time::Duration;

/// A program that devices run.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::tests::simulation) enum Kind {
    /// peat-node 0.4. It pushes each change to every peer but its source (`fanout.rs`), and keeps only one change of a
    /// latest-only document.
    PeatNode,
    /// peat-node 0.1. It pushes whatever it stores to all peers, and its latest-only documents keep their history.
    EarlyPeatNode,
    /// The stock node of peat-mesh 0.6, which pushes nothing, and offers all documents every 5 s.
    PeatMesh,
    /// An application on peat-protocol. It sends whatever it stores to all peers, even if nothing has changed.
    PeatProtocol,
}

impl Kind {
    pub(super) fn keeps_one_change(self) -> bool {
        self == Self::PeatNode
    }

    /// Whether the device offers a document again after every sync message about it, which starts a cooldown.
    pub(super) fn echoes(self) -> bool {
        matches!(self, Self::EarlyPeatNode | Self::PeatProtocol)
    }

    /// Whether peers learn of a deletion. peat-node's `DeleteDocument` sends nothing.
    pub(in crate::tests::simulation) fn sends_tombstones(self) -> bool {
        matches!(self, Self::PeatMesh | Self::PeatProtocol)
    }

    /// Whether the end of an old connection to a peer makes the device lose track of the new one.
    pub(in crate::tests::simulation) fn forgets_connections(self) -> bool {
        self != Self::PeatProtocol
    }

    /// Returns how long the device keeps a connection on which nothing arrives.
    pub(in crate::tests::simulation) fn idle_timeout(self) -> Duration {
        Duration::from_secs(if self == Self::PeatProtocol { 5 } else { 30 })
    }

    /// Returns the time between two keep-alives, from whichever side sends them more often.
    pub(in crate::tests::simulation) fn keep_alive_interval(self) -> Duration {
        Duration::from_secs(if self == Self::PeatProtocol { 1 } else { 4 })
    }

    /// Returns the age at which the device closes a connection and dials again.
    pub(in crate::tests::simulation) fn connection_age_max(self) -> Option<Duration> {
        (self == Self::PeatProtocol).then_some(Duration::from_secs(60))
    }
}

/// How a device uses its connection's streams. A persistent stream stays on the connection on which it was opened, even
/// if that is dead, or if the device has lost track of it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::tests::simulation) enum Streams {
    PerFrame,
    /// Pushes and replies share a stream, which is replaced after 30 s (`sync_channel.rs` of peat-mesh 0.6).
    Expiring,
    /// Lists use it too, and it lasts as long as its connection. This follows the changelog of peat-mesh 0.9.
    Lasting,
}

impl Streams {
    /// Returns how long a persistent stream is used.
    pub(in crate::tests::simulation) fn age_max(self) -> Duration {
        match self {
            Self::PerFrame => Duration::ZERO,
            Self::Expiring => Duration::from_secs(30),
            Self::Lasting => Duration::MAX,
        }
    }
}
