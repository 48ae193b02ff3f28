//! Per-sink locks that keep a repair from interleaving with the worker's deliveries.
//!
//! A repair writes a document's current state out of sequence. Without the lock, it could arrive after a newer
//! event and overwrite it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use futures_util::future::BoxFuture;
use peat_gateway_state::ids::{AppId, OrgId, SinkId};
use peat_gateway_state::record::Sink;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock, mpsc};

use super::sinks::{Delivery, DeliveryLimits, Destination, Failure, Receipt, Stored};

type Gate = RwLock<()>;

/// The locks of the sinks that have a worker or a running repair.
#[derive(Default)]
pub(crate) struct Gates {
    gates: Mutex<HashMap<(OrgId, SinkId), Weak<Gate>>>,
}

impl Gates {
    /// Wraps a worker's destination, so that its deliveries wait while the sink's gate is [closed](Self::close).
    ///
    /// If the sink `decrypts`, its destination's responses are discarded, because the state never holds plaintext.
    pub(crate) fn guard(
        &self,
        sink: &Sink,
        destination: Arc<dyn Destination>,
        decrypts: bool,
    ) -> Arc<dyn Destination> {
        Arc::new(Guarded { gate: self.gate(sink), destination, decrypts })
    }

    /// Waits for the sink's in-flight deliveries, and blocks new ones until the result is dropped.
    ///
    /// The worker's task polls those deliveries, so calling this from that task would deadlock.
    pub(crate) async fn close(&self, sink: &Sink) -> OwnedRwLockWriteGuard<()> {
        self.gate(sink).write_owned().await
    }

    fn gate(&self, sink: &Sink) -> Arc<Gate> {
        let mut gates = self.gates.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (sink.org_id.clone(), sink.sink_id.clone());
        if let Some(gate) = gates.get(&key).and_then(Weak::upgrade) {
            return gate;
        }
        gates.retain(|_, gate| gate.strong_count() > 0);
        let gate = Arc::default();
        gates.insert(key, Arc::downgrade(&gate));
        gate
    }
}

struct Guarded {
    gate: Arc<Gate>,
    destination: Arc<dyn Destination>,
    decrypts: bool,
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide the destination's own method")]
impl Destination for Guarded {
    fn limits(&self) -> DeliveryLimits {
        self.destination.limits()
    }

    fn linger(&self) -> std::time::Duration {
        self.destination.linger()
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            let _open = self.gate.read().await;
            self.destination.deliver(batch).await.map_err(|failure| {
                if self.decrypts {
                    Failure { response: None, headers: None, ..failure }
                } else {
                    failure
                }
            })
        })
    }

    fn is_throttled(&self) -> bool {
        self.destination.is_throttled()
    }

    fn checkpoint(&self) -> Option<String> {
        self.destination.checkpoint()
    }

    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        self.destination.check()
    }

    fn read_back<'a>(
        &'a self,
        formations: &'a [AppId],
        found: mpsc::Sender<Stored>,
    ) -> Option<BoxFuture<'a, Result<(), Failure>>> {
        self.destination.read_back(formations, found)
    }

    fn write_devices(&self) -> BoxFuture<'_, Result<(), Failure>> {
        self.destination.write_devices()
    }

    fn storable(&self, document: String) -> String {
        self.destination.storable(document)
    }
}
