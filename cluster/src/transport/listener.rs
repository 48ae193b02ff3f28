//! The peer listener. Its port is bound before Raft starts, and all its connections are closed
//! when the node stops.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tonic::transport::server::{Connected, TcpConnectInfo};

use super::connection::{PeerStream, TcpListener, bind_tcp, lookup_host};
use super::tls::PeerCertificates;
use crate::error::StartError;

/// Maximum number of concurrent handshakes. Further connections wait in the kernel's backlog.
const HANDSHAKES_MAX: usize = 1_024;
/// Delay after a failed accept, for example when out of file descriptors, to avoid a busy loop.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Binds the peer listener. Without TLS it binds to loopback only.
///
/// # Errors
/// The address is in use or invalid, or it isn't a loopback address and there are no certificates.
pub(crate) async fn bind(address: &str, tls: bool) -> Result<TcpListener, StartError> {
    let failed = |source| StartError::Listen { address: address.to_owned(), source };
    let found: Vec<SocketAddr> = lookup_host(address).await.map_err(failed)?.collect();
    if !tls && let Some(open) = found.iter().find(|found| !found.ip().is_loopback()) {
        return Err(StartError::Tls(format!(
            "the peer listener would be reachable at {open} without TLS; configure certificates \
             (peer TLS ca, cert and key) or bind it to a loopback address"
        )));
    }
    bind_tcp(&found).await.map_err(failed)
}

/// Streams the accepted connections after their TLS handshakes, until `shutdown` is canceled.
pub(crate) fn connections(
    listener: TcpListener,
    certificates: Option<Arc<PeerCertificates>>,
    shutdown: CancellationToken,
) -> impl Stream<Item = io::Result<PeerConnection>> {
    let (accepted_sender, waiting) = mpsc::channel(1);
    tokio::spawn(async move {
        let permits = Arc::new(Semaphore::new(HANDSHAKES_MAX));
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = accept(listener, certificates, permits, accepted_sender, &shutdown) => {}
        }
    });
    ReceiverStream::new(waiting).map(Ok)
}

/// Accepts connections until the receiver is dropped. Handshakes run concurrently.
async fn accept(
    listener: TcpListener,
    certificates: Option<Arc<PeerCertificates>>,
    permits: Arc<Semaphore>,
    accepted_sender: mpsc::Sender<PeerConnection>,
    shutdown: &CancellationToken,
) {
    while !accepted_sender.is_closed() {
        let Ok(permit) = permits.clone().acquire_owned().await else { return };
        let accepted = listener.accept().await;
        let accepted =
            accepted.and_then(|(stream, from)| stream.set_nodelay(true).map(|()| (stream, from)));
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "could not accept a peer's connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let certificates = certificates.clone();
        let accepted_sender = accepted_sender.clone();
        let shutdown = shutdown.clone();
        tokio::spawn(async move {
            let _permit = permit;
            let stream = match certificates {
                None => PeerStream::Plain(stream),
                Some(certificates) => match certificates.accept(stream).await {
                    Ok(stream) => PeerStream::Tls(Box::new(stream.into())),
                    Err(error) => {
                        tracing::debug!(%error, "a peer's TLS handshake failed");
                        return;
                    }
                },
            };
            let connection =
                PeerConnection { stream, from, shutdown: Box::pin(shutdown.cancelled_owned()) };
            accepted_sender.send(connection).await.ok();
        });
    }
}

/// A connection whose reads fail once the node stops, even while streams are open.
pub(crate) struct PeerConnection {
    stream: PeerStream,
    from: SocketAddr,
    shutdown: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl Connected for PeerConnection {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        // tonic takes a request's `remote_addr` from this type. TLS is handled below tonic.
        TcpConnectInfo { local_addr: None, remote_addr: Some(self.from) }
    }
}

impl AsyncRead for PeerConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.shutdown.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for PeerConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
