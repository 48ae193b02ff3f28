//! Keeps a device's dial and the gateway's from both succeeding.
//!
//! After an outage, both sides are dialing when the link returns. Once a device has authenticated two connections,
//! neither can be closed safely: peat-mesh then loses track of both, and if it is pushing its documents, its circuit
//! breaker opens until it restarts. So the connection that is further along wins, before the other authenticates.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use peat_gateway_mesh::endpoint::Screen;
use peat_gateway_mesh::identity::EndpointId;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::device::timing::CONNECTION_LINGER;

/// How long after the gateway has connected a dial that the device began earlier may still arrive. A later dial means
/// that the device isn't using the gateway's connection.
const CROSSING_TIME: Duration = CONNECTION_LINGER;

/// The connections of one device that are being set up, or have just been.
#[derive(Debug, Default)]
struct Attempts {
    /// The address of the gateway's open connection, and when it was authenticated.
    outbound: Option<(SocketAddr, Instant)>,
    /// The number of the device's connections that are authenticating.
    inbound: usize,
}

/// The devices that a formation dials. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Crossings(Arc<Mutex<HashMap<EndpointId, watch::Sender<Attempts>>>>);

/// One dialed device's entry, which is removed when this value is dropped.
pub(super) struct Crossing {
    all: Crossings,
    id: EndpointId,
    attempts: watch::Sender<Attempts>,
}

/// Counts an incoming connection until it is dropped.
struct Authenticating(watch::Sender<Attempts>);

impl Crossings {
    fn lock(&self) -> MutexGuard<'_, HashMap<EndpointId, watch::Sender<Attempts>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a device that the gateway dials.
    pub(super) fn register(&self, id: EndpointId) -> Crossing {
        let attempts = watch::Sender::default();
        self.lock().insert(id, attempts.clone());
        Crossing { all: self.clone(), id, attempts }
    }
}

impl Screen for Crossings {
    fn admit(&self, peer: EndpointId, address: Option<SocketAddr>) -> Option<Box<dyn Send>> {
        let Some(attempts) = self.lock().get(&peer).cloned() else { return Some(Box::new(())) };
        let outbound = attempts.borrow().outbound;
        if outbound.is_some_and(|(own, at)| Some(own) == address && at.elapsed() < CROSSING_TIME) {
            return None;
        }
        attempts.send_modify(|attempts| attempts.inbound += 1);
        Some(Box::new(Authenticating(attempts)))
    }
}

impl Drop for Authenticating {
    fn drop(&mut self) {
        self.0.send_modify(|attempts| attempts.inbound -= 1);
    }
}

impl Crossing {
    /// Records that the gateway's connection to an address is open, or with `None` that it has closed.
    pub(super) fn set_outbound(&self, address: Option<SocketAddr>) {
        let outbound = address.map(|address| (address, Instant::now()));
        self.attempts.send_modify(|attempts| attempts.outbound = outbound);
    }

    /// Waits until a connection of the device is authenticating, or until none is. Cancel-safe.
    pub(super) async fn until_authenticating(&self, is_wanted: bool) {
        let mut attempts = self.attempts.subscribe();
        // This value holds the sender, so the wait can't fail.
        drop(attempts.wait_for(|attempts| (attempts.inbound > 0) == is_wanted).await);
    }
}

impl Drop for Crossing {
    fn drop(&mut self) {
        let mut all = self.all.lock();
        if all.get(&self.id).is_some_and(|entry| entry.same_channel(&self.attempts)) {
            all.remove(&self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use peat_gateway_mesh::identity::endpoint_id;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn connection_that_is_further_along_wins() {
        let all = Crossings::default();
        let id = endpoint_id(&[1; 32], "unit");
        let address = ([127, 0, 0, 1], 1).into();
        let other = ([127, 0, 0, 1], 2).into();
        let crossing = all.register(id);
        let authenticating = all.admit(id, Some(address)).unwrap();
        assert!(crossing.until_authenticating(true).now_or_never().is_some());
        drop(authenticating);
        assert!(crossing.until_authenticating(false).now_or_never().is_some());

        crossing.set_outbound(Some(address));
        assert!(all.admit(id, Some(address)).is_none());
        assert!(all.admit(id, Some(other)).is_some(), "the device has moved");
        tokio::time::advance(CROSSING_TIME).await;
        assert!(all.admit(id, Some(address)).is_some());
    }
}
