//! Masks a sink's secrets in the failures of its destination, whatever its type.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use peat_gateway_state::ids::AppId;
use tokio::sync::mpsc;

use super::credentials::SinkCredentials;
use super::{Delivery, DeliveryLimits, Destination, Failure, Receipt, Stored};

struct Masked {
    destination: Arc<dyn Destination>,
    secrets: SinkCredentials,
}

/// Returns a destination whose failures have none of these secrets, and no URL's query.
pub(super) fn masked(
    destination: Arc<dyn Destination>,
    secrets: SinkCredentials,
) -> Arc<dyn Destination> {
    Arc::new(Masked { destination, secrets })
}

impl Masked {
    fn mask<'a, T: 'a>(
        &'a self,
        operation: BoxFuture<'a, Result<T, Failure>>,
    ) -> BoxFuture<'a, Result<T, Failure>> {
        operation.map_err(|failure| failure.masked(&self.secrets)).boxed()
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would replace the destination's method")]
impl Destination for Masked {
    fn limits(&self) -> DeliveryLimits {
        self.destination.limits()
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        self.mask(self.destination.deliver(batch))
    }

    fn linger(&self) -> Duration {
        self.destination.linger()
    }

    fn is_throttled(&self) -> bool {
        self.destination.is_throttled()
    }

    fn checkpoint(&self) -> Option<String> {
        self.destination.checkpoint()
    }

    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        self.mask(self.destination.check())
    }

    fn read_back<'a>(
        &'a self,
        formations: &'a [AppId],
        found: mpsc::Sender<Stored>,
    ) -> Option<BoxFuture<'a, Result<(), Failure>>> {
        Some(self.mask(self.destination.read_back(formations, found)?))
    }

    fn write_devices(&self) -> BoxFuture<'_, Result<(), Failure>> {
        self.mask(self.destination.write_devices())
    }

    fn storable(&self, document: String) -> String {
        self.destination.storable(document)
    }
}
