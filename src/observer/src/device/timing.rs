//! The times that are built into devices. The gateway's own waits derive from these, and from each link's round trip
//! ([`super::meter::Meter::timeout`]).

use std::time::Duration;

/// How long a device may suppress pushes of a document that it has just sent: 100 ms in peat-mesh, and 2 s in
/// peat-protocol.
pub(crate) const PUSH_COOLDOWN: Duration = Duration::from_secs(2);
/// How often a device polls its peers, sends a keep-alive, and redials a peer that it has lost.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How long a device keeps a connection on which nothing is acknowledged, and waits for a step of the handshake.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a frame may be overtaken by later ones, which travel on streams of their own.
pub(crate) const REORDER_WINDOW: Duration = Duration::from_secs(1);

/// How long it takes until a write must have been pushed, or will never be.
pub(crate) const PUSH_DELAY: Duration = PUSH_COOLDOWN.saturating_add(Duration::from_millis(100));
/// How long news takes to reach a device's peers: two polls, because it may just have missed one.
pub(crate) const SPREAD_TIME: Duration = POLL_INTERVAL.saturating_mul(2);
/// How long a device may keep a connection whose peer has died. Its timeout starts with its next keep-alive.
pub(crate) const CONNECTION_LINGER: Duration = IDLE_TIMEOUT.saturating_add(POLL_INTERVAL);
/// How long a device on a local network takes to connect again.
pub(crate) const RECONNECT_TIME: Duration = POLL_INTERVAL.saturating_mul(3);
/// How long the handshake takes on a slow link, in round trips: 20 s at 9.6 kbit/s, where one takes at least 600 ms.
const HANDSHAKE_ROUND_TRIPS: u32 = 32;

/// Returns how long the status waits for a device that is redialed, or that was connected to the previous leader.
pub(super) fn reconnect_time(round_trip: Duration) -> Duration {
    RECONNECT_TIME + round_trip.saturating_mul(HANDSHAKE_ROUND_TRIPS).min(IDLE_TIMEOUT)
}
