//! Tells a peer that doesn't respond from a link that is slow or lost.

use std::time::Duration;

use iroh::endpoint::Connection;
use tokio::time::{Instant, sleep};

use crate::transport::KEEP_ALIVE_INTERVAL;

/// How often the connection is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// The round trips that a response may take on top of the timeout, which allows for two retransmissions.
const ROUND_TRIPS_MAX: u32 = 8;

/// Runs `response`. Returns `None` once the peer has been reachable for `timeout` without responding. While its
/// packets don't arrive, this waits for the connection to recover or fail.
pub(crate) async fn unless_silent<T>(
    connection: &Connection,
    timeout: Duration,
    response: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        response = response => Some(response),
        () = stays_reachable(connection, timeout) => None,
    }
}

async fn stays_reachable(connection: &Connection, time: Duration) {
    let mut reachable_since = Instant::now();
    let mut heard_at = Instant::now();
    let mut datagrams = 0;
    loop {
        sleep(SAMPLE_INTERVAL).await;
        let now = Instant::now();
        let received = connection.stats().udp_rx.datagrams;
        let round_trip = connection.paths().iter().map(|path| path.rtt()).max().unwrap_or_default();
        if std::mem::replace(&mut datagrams, received) != received {
            heard_at = now;
        }
        if now - heard_at > KEEP_ALIVE_INTERVAL + round_trip + 2 * SAMPLE_INTERVAL {
            reachable_since = now;
        } else if now - reachable_since >= time + round_trip * ROUND_TRIPS_MAX {
            return;
        }
    }
}
