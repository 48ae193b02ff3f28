//! Accepting, serving and draining connections.
//!
//! ```text
//!  one connection = one task:  read ─► one stream per request, polled here ─► write all ready responses together
//! ```
//!
//! The requests of an HTTP/2 connection run in the connection's own task. Separate tasks would be woken and
//! moved between threads individually, and each response would need its own write. A proxy opens many
//! connections, so all CPU cores are still used. A stream that panics is reset, and its connection continues.
//! The TLS handshake, if any, also runs in that task, so it doesn't block other connections.

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::Version;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::Service;

use super::DRAIN_TIMEOUT;
use super::client_certificate::ClientChain;
pub(super) use super::limits::Limits;
use super::local_user::LocalUser;
use super::origin::Encrypted;
use super::tls::ServerCertificate;

/// Maximum number of in-flight requests on one HTTP/2 connection. The client queues further requests.
const STREAMS_PER_CONNECTION_MAX: u32 = 256;
/// Delay after a failed accept, such as when out of file descriptors, so that the loop doesn't spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The state shared by all connections.
#[derive(Clone)]
struct Server {
    router: Router,
    limits: Limits,
    shutdown: CancellationToken,
}

/// Serves until `shutdown` is canceled, then lets requests finish for up to [`DRAIN_TIMEOUT`]. With a
/// certificate, accepts only TLS connections.
pub(super) async fn serve(
    listener: TcpListener,
    certificate: Option<ServerCertificate>,
    router: Router,
    limits: Limits,
    shutdown: CancellationToken,
) {
    let permits = Arc::new(Semaphore::new(limits.connections_max));
    let server = Server { router, limits, shutdown: shutdown.clone() };
    let connections = TaskTracker::new();
    loop {
        let accepted = async {
            // The semaphore is never closed.
            let permit = permits.clone().acquire_owned().await.ok();
            let (stream, from) = listener.accept().await?;
            let user = LocalUser::of_connection(from, stream.local_addr()?);
            io::Result::Ok((stream, from, user, permit))
        };
        let accepted = tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            accepted = accepted => accepted,
        };
        match accepted {
            Ok((stream, from, user, permit)) => {
                let server = server.clone();
                // Two separate task types, so that a plaintext connection has no TLS overhead.
                match certificate.clone() {
                    None => connections.spawn(async move {
                        let _permit = permit;
                        if set_nodelay(&stream) {
                            connection(stream, from, user, None, server).await;
                        }
                    }),
                    Some(certificate) => connections.spawn(async move {
                        let _permit = permit;
                        if let Some(stream) = handshake(stream, from, &certificate, &server).await {
                            let certificates =
                                stream.get_ref().1.peer_certificates().unwrap_or_default();
                            let chain = ClientChain(certificates.into());
                            connection(stream, from, user, Some(chain), server).await;
                        }
                    }),
                };
            }
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                tracing::warn!(%error, "failed to accept connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    connections.close();
    if tokio::time::timeout(DRAIN_TIMEOUT, connections.wait()).await.is_err() {
        tracing::warn!("drain timed out; dropping the connections that are still open");
    }
}

/// Whether the connection was closed before it was accepted.
fn is_connection_error(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

/// Sets `TCP_NODELAY`. Returns `false` if the connection is already closed.
fn set_nodelay(stream: &TcpStream) -> bool {
    let set = stream.set_nodelay(true);
    if let Err(error) = &set {
        tracing::debug!(%error, "connection closed before it was served");
    }
    set.is_ok()
}

/// Performs the TLS handshake. Returns `None` if it fails or times out, or if the node is draining.
async fn handshake(
    stream: TcpStream,
    from: SocketAddr,
    certificate: &ServerCertificate,
    server: &Server,
) -> Option<TlsStream<TcpStream>> {
    if !set_nodelay(&stream) {
        return None;
    }
    let handshake = certificate.accept(stream);
    let handshake = tokio::time::timeout(server.limits.first_request_timeout, handshake);
    match server.shutdown.run_until_cancelled(handshake).await? {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(error)) => tracing::debug!(%from, %error, "TLS handshake failed"),
        Err(_) => tracing::debug!(%from, "TLS handshake timed out"),
    }
    None
}

/// Serves a connection until it closes. After `shutdown` or an idle timeout, only in-flight requests finish.
async fn connection<S>(
    stream: S,
    from: SocketAddr,
    user: LocalUser,
    tls: Option<ClientChain>,
    server: Server,
) where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let Server { router, limits, shutdown } = server;
    let tracker = Arc::new(IdleTracker::new(limits));
    let http1_tracker = tracker.clone();
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        if request.version() <= Version::HTTP_11 {
            http1_tracker.defer_to_http1();
        }
        request.extensions_mut().insert(ConnectInfo(from));
        request.extensions_mut().insert(user.clone());
        if let Some(chain) = &tls {
            request.extensions_mut().insert(Encrypted);
            if !chain.0.is_empty() {
                request.extensions_mut().insert(chain.clone());
            }
        }
        let response = router.clone().call(request.map(Body::new));
        async move { Ok::<_, Infallible>(response.await.unwrap_or_else(|never| match never {})) }
    });
    let executor = StreamExecutor { streams: Arc::default(), tracker: tracker.clone() };
    let mut builder = auto::Builder::new(executor.clone());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(limits.idle_timeout);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
        .keep_alive_interval(limits.keep_alive)
        .keep_alive_timeout(limits.keep_alive);
    let connection = builder.serve_connection(TokioIo::new(Unvectored(stream)), service);
    let mut served = std::pin::pin!(ConnectionDriver {
        connection: Some(Box::pin(connection)),
        executor,
        streams: FuturesUnordered::new(),
    });
    tokio::select! {
        () = served.as_mut() => return,
        () = shutdown.cancelled() => {}
        () = tracker.idle() => {
            tracing::debug!(%from, "closing idle connection");
            if !tracker.has_received_request() {
                // The connection may have sent part of a request's headers, which a graceful shutdown would
                // keep waiting for.
                return;
            }
        }
    }
    if let Some(connection) = &mut served.connection {
        connection.as_mut().graceful_shutdown();
    }
    served.await;
}

/// A connection with vectored writes disabled. HTTP/2 then coalesces responses of up to 1 KiB into a single
/// write, instead of writing each one separately.
struct Unvectored<S>(S);

impl<S: AsyncRead + Unpin> AsyncRead for Unvectored<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Unvectored<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// Tracks in-flight requests to enforce the idle timeout, which neither protocol detection nor HTTP/2 provides.
struct IdleTracker {
    limits: Limits,
    opened_at: Instant,
    /// The number of in-flight HTTP/2 streams. Stays at 1 for HTTP/1.1, which has its own idle timeout.
    in_flight: AtomicUsize,
    /// When the last stream finished, in milliseconds since `opened_at` plus one; 0 until the first finishes.
    last_ms: AtomicU64,
}

impl IdleTracker {
    fn new(limits: Limits) -> Self {
        let in_flight = AtomicUsize::new(0);
        let last_ms = AtomicU64::new(0);
        Self { limits, opened_at: Instant::now(), in_flight, last_ms }
    }

    fn defer_to_http1(&self) {
        self.in_flight.store(1, Ordering::Relaxed);
    }

    /// Whether the connection has ever received a request.
    fn has_received_request(&self) -> bool {
        self.in_flight.load(Ordering::Relaxed) > 0 || self.last_ms.load(Ordering::Relaxed) > 0
    }

    /// Resolves when the first-request timeout or the idle timeout expires.
    async fn idle(&self) {
        let Limits { first_request_timeout, idle_timeout, .. } = self.limits;
        loop {
            let open_for = self.opened_at.elapsed();
            let left = match self.last_ms.load(Ordering::Relaxed) {
                _ if self.in_flight.load(Ordering::Relaxed) > 0 => idle_timeout,
                0 => first_request_timeout.saturating_sub(open_for),
                last_ms => (Duration::from_millis(last_ms) + idle_timeout).saturating_sub(open_for),
            };
            if left.is_zero() {
                return;
            }
            tokio::time::sleep(left.min(idle_timeout)).await;
        }
    }
}

/// A guard that counts a stream as in flight until it is dropped.
struct InFlightGuard(Arc<IdleTracker>);

impl InFlightGuard {
    fn new(tracker: &Arc<IdleTracker>) -> Self {
        tracker.in_flight.fetch_add(1, Ordering::Relaxed);
        Self(tracker.clone())
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let elapsed_ms = self.0.opened_at.elapsed().as_millis() as u64;
        self.0.last_ms.store(elapsed_ms + 1, Ordering::Relaxed);
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// An executor that collects a connection's new streams, so that the connection's task can poll them.
#[derive(Clone)]
struct StreamExecutor {
    streams: Arc<Mutex<Vec<BoxFuture<'static, ()>>>>,
    tracker: Arc<IdleTracker>,
}

impl StreamExecutor {
    fn take(&self) -> Vec<BoxFuture<'static, ()>> {
        std::mem::take(&mut *self.streams.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        let guard = InFlightGuard::new(&self.tracker);
        // A handler panic becomes an error response, so a panic here comes from a body that is already
        // streaming. Dropping the stream resets it.
        let stream = AssertUnwindSafe(stream).catch_unwind().map(move |ended| {
            drop(guard);
            if ended.is_err() {
                tracing::error!("response body panicked; resetting the stream");
            }
        });
        self.streams.lock().unwrap_or_else(PoisonError::into_inner).push(Box::pin(stream));
    }
}

/// A connection with its streams.
struct ConnectionDriver<C> {
    /// `None` once the connection has closed.
    connection: Option<Pin<Box<C>>>,
    executor: StreamExecutor,
    streams: FuturesUnordered<BoxFuture<'static, ()>>,
}

impl<C, E: std::fmt::Display> Future for ConnectionDriver<C>
where
    C: Future<Output = Result<(), E>>,
{
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        loop {
            // Streams are polled first, so that the connection writes all their responses together.
            while let Poll::Ready(Some(())) = self.streams.poll_next_unpin(context) {}
            if let Some(connection) = &mut self.connection
                && let Poll::Ready(ended) = connection.as_mut().poll(context)
            {
                if let Err(error) = ended {
                    tracing::debug!(%error, "connection closed with an error");
                }
                self.connection = None;
            }
            let started = self.executor.take();
            if started.is_empty() {
                let ended = self.connection.is_none() && self.streams.is_empty();
                return if ended { Poll::Ready(()) } else { Poll::Pending };
            }
            self.streams.extend(started);
        }
    }
}

impl<C> Drop for ConnectionDriver<C> {
    fn drop(&mut self) {
        // A stream holds its executor, so one that was never polled would keep itself alive.
        drop(self.executor.take());
    }
}
