//! Destinations with one lane and one connection, which is reestablished after every failure.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use peat_gateway_state::ids::AppId;
use tokio::sync::{Mutex, mpsc};

use super::destination::RESPONSE_TIMEOUT;
use super::{Delivery, DeliveryLimits, Destination, Failure, Receipt, Stored};

/// A server that accepts batches over one connection.
pub(super) trait Server: Send + Sync + Sized + 'static {
    /// Maximum number of events per batch.
    const BATCH_EVENTS_MAX: usize;
    /// See [`Destination::linger`].
    const LINGER: Duration = Duration::ZERO;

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

    /// See [`Destination::checkpoint`].
    fn checkpoint(&self) -> Option<String>;

    /// See [`Destination::check`]. Never runs concurrently with [`Server::write`].
    fn check(
        &self,
        connection: &mut Self::Connection,
    ) -> impl Future<Output = Result<Vec<String>, Failure>> + Send;

    /// The end of [`Destination::check`], which runs beside [`Server::write`]. Returns a warning.
    fn check_devices(&self) -> impl Future<Output = Option<String>> + Send {
        async { None }
    }

    /// See [`Destination::read_back`].
    fn read_back(
        &self,
        connection: &mut Self::Connection,
        formations: &[AppId],
        found: mpsc::Sender<Stored>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// See [`Destination::write_devices`].
    fn write_devices(
        &self,
        _connection: &mut Self::Connection,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        async { Ok(()) }
    }

    /// See [`Destination::storable`].
    fn storable(&self, document: String) -> String {
        document
    }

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

impl<S: Server> Session<S> {
    /// Takes the connection out of its slot, or connects. A failed or canceled operation then drops the connection,
    /// so that none of its data is sent later.
    async fn take(&self, slot: &mut Option<S::Connection>) -> Result<S::Connection, Failure> {
        match slot.take() {
            Some(connection) => Ok(connection),
            None => with_timeout(Box::pin(self.server.connect()))
                .await
                .map_err(|failure| failure.ambiguous(false)),
        }
    }
}

impl<S: Server> Destination for Session<S> {
    fn limits(&self) -> DeliveryLimits {
        DeliveryLimits {
            lanes: 1,
            attempts_max: 1,
            batch_events: S::BATCH_EVENTS_MAX,
            batch_bytes: BATCH_BYTES_MAX,
            writes_objects: false,
        }
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            let mut slot = self.connection.lock().await;
            let mut connection = self.take(&mut slot).await?;
            let receipt = self.server.write(&mut connection, batch).await?;
            *slot = Some(connection);
            Ok(receipt)
        })
    }

    fn linger(&self) -> Duration {
        S::LINGER
    }

    fn checkpoint(&self) -> Option<String> {
        self.server.checkpoint()
    }

    fn check(&self) -> BoxFuture<'_, Result<Vec<String>, Failure>> {
        Box::pin(async move {
            let mut slot = self.connection.lock().await;
            let mut connection = self.take(&mut slot).await?;
            let mut warnings = self.server.check(&mut connection).await?;
            *slot = Some(connection);
            drop(slot);
            warnings.extend(self.server.check_devices().await);
            Ok(warnings)
        })
    }

    fn read_back<'a>(
        &'a self,
        formations: &'a [AppId],
        found: mpsc::Sender<Stored>,
    ) -> Option<BoxFuture<'a, Result<(), Failure>>> {
        Some(Box::pin(async move {
            let mut connection = self.take(&mut None).await?;
            self.server.read_back(&mut connection, formations, found).await
        }))
    }

    fn write_devices(&self) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async move {
            let mut connection = self.take(&mut None).await?;
            self.server.write_devices(&mut connection).await
        })
    }

    fn storable(&self, document: String) -> String {
        self.server.storable(document)
    }
}

/// Waits up to [`RESPONSE_TIMEOUT`] for a server's response.
pub(super) async fn with_timeout<T>(
    response: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(RESPONSE_TIMEOUT, response).await.map_err(|_| Failure::timeout())?
}
