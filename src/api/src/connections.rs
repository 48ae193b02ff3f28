//! Accepting, serving and draining connections.
//!
//! ```text
//!  one connection = one task:  read ─► a stream for each request, polled here ─► write all that are ready at once
//! ```
//!
//! Requests of an HTTP/2 connection run in the connection's own task. Tasks of their own would be woken and
//! moved between threads one by one, and each would have its answer written by itself; a proxy's many
//! connections use all processors all the same. A stream that panics is reset; its connection goes on. The TLS
//! handshake, where there is one, runs in that task too and holds up no other connection.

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
use super::origin::Encrypted;
use super::tls::ServerCertificate;

/// Most requests under way on one HTTP/2 connection; the client's further ones wait on its side.
const STREAMS_PER_CONNECTION_MAX: u32 = 256;
/// Pause after a failed accept, such as for want of file descriptors, so that it doesn't spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What every connection is served with.
#[derive(Clone)]
struct Server {
    router: Router,
    limits: Limits,
    shutdown: CancellationToken,
}

/// Serves until `shutdown` is cancelled, then lets requests finish for up to [`DRAIN_TIMEOUT`]. With a certificate
/// it speaks TLS only.
pub(super) async fn serve(
    listener: TcpListener,
    certificate: Option<ServerCertificate>,
    router: Router,
    limits: Limits,
    shutdown: CancellationToken,
) {
    let places = Arc::new(Semaphore::new(limits.connections_max));
    let server = Server { router, limits, shutdown: shutdown.clone() };
    let connections = TaskTracker::new();
    loop {
        let accepted = async {
            // The semaphore is never closed.
            let place = places.clone().acquire_owned().await.ok();
            listener.accept().await.map(|(stream, from)| (stream, from, place))
        };
        let accepted = tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            accepted = accepted => accepted,
        };
        match accepted {
            Ok((stream, from, place)) => {
                let server = server.clone();
                // Tasks of two types: a plain connection pays nothing for TLS.
                match certificate.clone() {
                    None => connections.spawn(async move {
                        let _place = place;
                        if is_there(&stream) {
                            connection(stream, from, None, server).await;
                        }
                    }),
                    Some(certificate) => connections.spawn(async move {
                        let _place = place;
                        if let Some(stream) = handshake(stream, from, &certificate, &server).await {
                            let shown = stream.get_ref().1.peer_certificates().unwrap_or_default();
                            let chain = ClientChain(shown.into());
                            connection(stream, from, Some(chain), server).await;
                        }
                    }),
                };
            }
            Err(error) if is_the_clients(&error) => {}
            Err(error) => {
                tracing::warn!(%error, "could not accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    connections.close();
    if tokio::time::timeout(DRAIN_TIMEOUT, connections.wait()).await.is_err() {
        tracing::warn!("connections were still open when the drain time was over; they are cut");
    }
}

/// The connection was gone before it was accepted.
fn is_the_clients(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

/// Has the system send what is written at once; `false` where the connection is gone already.
fn is_there(stream: &TcpStream) -> bool {
    let set = stream.set_nodelay(true);
    if let Err(error) = &set {
        tracing::debug!(%error, "a connection was gone before it was served");
    }
    set.is_ok()
}

/// Shakes hands with a client; `None` where it fails, takes too long, or the node drains.
async fn handshake(
    stream: TcpStream,
    from: SocketAddr,
    certificate: &ServerCertificate,
    server: &Server,
) -> Option<TlsStream<TcpStream>> {
    if !is_there(&stream) {
        return None;
    }
    let handshake = certificate.accept(stream);
    let handshake = tokio::time::timeout(server.limits.first_request_timeout, handshake);
    match server.shutdown.run_until_cancelled(handshake).await? {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(error)) => tracing::debug!(%from, %error, "a TLS handshake failed"),
        Err(_) => tracing::debug!(%from, "a TLS handshake took too long"),
    }
    None
}

/// Serves one connection to its end; after `shutdown`, or where nothing is asked, only what is under way.
async fn connection<S>(stream: S, from: SocketAddr, tls: Option<ClientChain>, server: Server)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let Server { router, limits, shutdown } = server;
    let asked = Arc::new(Asked::new(limits));
    let of_http1 = asked.clone();
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        if request.version() <= Version::HTTP_11 {
            of_http1.leave_to_http1();
        }
        request.extensions_mut().insert(ConnectInfo(from));
        if let Some(chain) = &tls {
            request.extensions_mut().insert(Encrypted);
            if !chain.0.is_empty() {
                request.extensions_mut().insert(chain.clone());
            }
        }
        let answer = router.clone().call(request.map(Body::new));
        async move { Ok::<_, Infallible>(answer.await.unwrap_or_else(|never| match never {})) }
    });
    let started = Started { streams: Arc::default(), asked: asked.clone() };
    let mut builder = auto::Builder::new(started.clone());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(limits.idle_timeout);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
        .keep_alive_interval(limits.keep_alive)
        .keep_alive_timeout(limits.keep_alive);
    let connection = builder.serve_connection(TokioIo::new(Unvectored(stream)), service);
    let mut served = std::pin::pin!(Served {
        connection: Some(Box::pin(connection)),
        started,
        streams: FuturesUnordered::new(),
    });
    tokio::select! {
        () = served.as_mut() => return,
        () = shutdown.cancelled() => {}
        () = asked.nothing() => {
            tracing::debug!(%from, "closing a connection on which nothing is asked");
            if !asked.anything() {
                // The connection may be in the middle of a request's head, for which there would be
                // more time.
                return;
            }
        }
    }
    if let Some(connection) = &mut served.connection {
        connection.as_mut().graceful_shutdown();
    }
    served.await;
}

/// A connection whose writes aren't vectored: then HTTP/2 copies answers of up to 1 KiB together and writes
/// many at once, instead of each by itself.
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

/// What is asked on a connection. Neither the detection of the version nor HTTP/2 limits how long nothing is.
struct Asked {
    limits: Limits,
    began: Instant,
    /// Streams of HTTP/2 that are under way; one for ever where HTTP/1.1 is spoken, which has its own limit.
    under_way: AtomicUsize,
    /// When the last one ended: milliseconds from `began`, plus one; 0 before the first.
    last_ms: AtomicU64,
}

impl Asked {
    fn new(limits: Limits) -> Self {
        let (under_way, last_ms) = (AtomicUsize::new(0), AtomicU64::new(0));
        Self { limits, began: Instant::now(), under_way, last_ms }
    }

    fn leave_to_http1(&self) {
        self.under_way.store(1, Ordering::Relaxed);
    }

    /// Whether anything ever was.
    fn anything(&self) -> bool {
        self.under_way.load(Ordering::Relaxed) > 0 || self.last_ms.load(Ordering::Relaxed) > 0
    }

    /// Resolves once nothing has been asked for too long.
    async fn nothing(&self) {
        let Limits { first_request_timeout, idle_timeout, .. } = self.limits;
        loop {
            let open_for = self.began.elapsed();
            let left = match self.last_ms.load(Ordering::Relaxed) {
                _ if self.under_way.load(Ordering::Relaxed) > 0 => idle_timeout,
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

/// A stream that is under way, as long as it lives.
struct UnderWay(Arc<Asked>);

impl UnderWay {
    fn on(asked: &Arc<Asked>) -> Self {
        asked.under_way.fetch_add(1, Ordering::Relaxed);
        Self(asked.clone())
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        let elapsed_ms = self.0.began.elapsed().as_millis() as u64;
        self.0.last_ms.store(elapsed_ms + 1, Ordering::Relaxed);
        self.0.under_way.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Takes a connection's new streams; their connection polls them.
#[derive(Clone)]
struct Started {
    streams: Arc<Mutex<Vec<BoxFuture<'static, ()>>>>,
    asked: Arc<Asked>,
}

impl Started {
    fn take(&self) -> Vec<BoxFuture<'static, ()>> {
        std::mem::take(&mut *self.streams.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Started {
    fn execute(&self, stream: F) {
        let under_way = UnderWay::on(&self.asked);
        // Handlers' panics are answered; this one came from a body that had begun. Dropping the stream resets it.
        let stream = AssertUnwindSafe(stream).catch_unwind().map(move |ended| {
            drop(under_way);
            if ended.is_err() {
                tracing::error!("an answer panicked on its way; its stream is reset");
            }
        });
        self.streams.lock().unwrap_or_else(PoisonError::into_inner).push(Box::pin(stream));
    }
}

/// A connection with its streams.
struct Served<C> {
    /// `None` once the connection has ended.
    connection: Option<Pin<Box<C>>>,
    started: Started,
    streams: FuturesUnordered<BoxFuture<'static, ()>>,
}

impl<C, E: std::fmt::Display> Future for Served<C>
where
    C: Future<Output = Result<(), E>>,
{
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        loop {
            // Streams are polled first, so that the connection writes all their answers at once.
            while let Poll::Ready(Some(())) = self.streams.poll_next_unpin(context) {}
            if let Some(connection) = &mut self.connection
                && let Poll::Ready(ended) = connection.as_mut().poll(context)
            {
                if let Err(error) = ended {
                    tracing::debug!(%error, "a connection ended early");
                }
                self.connection = None;
            }
            let started = self.started.take();
            if started.is_empty() {
                let ended = self.connection.is_none() && self.streams.is_empty();
                return if ended { Poll::Ready(()) } else { Poll::Pending };
            }
            self.streams.extend(started);
        }
    }
}

impl<C> Drop for Served<C> {
    fn drop(&mut self) {
        // A stream holds its executor, so one that was never polled would keep itself alive.
        drop(self.started.take());
    }
}
