//! Destinations with one lane and one connection, which is reestablished after every failure.

use std::future::Future;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::Mutex;

use super::destination::RESPONSE_TIMEOUT;
use super::{Delivery, DeliveryLimits, Destination, Failure, Receipt};

/// A server that accepts batches over one connection.
pub(super) trait Server: Send + Sync + Sized + 'static {
    /// Maximum number of events per batch.
    const BATCH_EVENTS_MAX: usize;

    /// The connection that is reused from one successful batch to the next.
    type Connection: Send;

    /// Connects and authenticates.
    fn connect(&self) -> impl Future<Output = Result<Self::Connection, Failure>> + Send;

    /// Stores a batch.
    fn write(
        &self,
        connection: &mut Self::Connection,
        batch: &[Delivery],
    ) -> impl Future<Output = Result<Receipt, Failure>> + Send;

    /// Returns the destination that delivers to this server.
    fn into_destination(self) -> Arc<dyn Destination> {
        Arc::new(Session { server: self, connection: Mutex::default() })
    }
}

/// Maximum bytes per batch.
const BATCH_BYTES_MAX: usize = 4 << 20;

struct Session<S: Server> {
    server: S,
    connection: Mutex<Option<S::Connection>>,
}

impl<S: Server> Destination for Session<S> {
    fn limits(&self) -> DeliveryLimits {
        DeliveryLimits {
            lanes: 1,
            attempts_max: 1,
            batch_events: S::BATCH_EVENTS_MAX,
            batch_bytes: BATCH_BYTES_MAX,
        }
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            // A failed or canceled attempt drops the connection, so that none of its data is sent later.
            let cached = self.connection.lock().await.take();
            let mut connection = match cached {
                Some(connection) => connection,
                None => with_timeout(Box::pin(self.server.connect())).await?,
            };
            let receipt = self.server.write(&mut connection, batch).await?;
            *self.connection.lock().await = Some(connection);
            Ok(receipt)
        })
    }
}

/// Waits up to [`RESPONSE_TIMEOUT`] for a server's response.
pub(super) async fn with_timeout<T>(
    response: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(RESPONSE_TIMEOUT, response).await.map_err(|_| Failure::timeout())?
}
