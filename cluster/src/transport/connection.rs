//! A byte stream between two nodes, with or without TLS.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
#[cfg(not(test))]
pub(crate) use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio_rustls::TlsStream;

#[cfg(not(test))]
pub(crate) use crate::listen::bind_tcp;
#[cfg(test)]
pub(crate) use crate::simulation::net::{TcpListener, TcpStream, bind_tcp, lookup_host};

/// Makes the kernel close a connection whose data stays unacknowledged for `timeout`.
pub(crate) fn set_user_timeout(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    #[cfg(test)]
    let TcpStream::Real(stream) = stream else { return Ok(()) };
    Ok(rustix::net::sockopt::set_tcp_user_timeout(stream, timeout.as_millis() as u32)?)
}

/// A connection between two nodes.
pub(crate) enum PeerStream {
    /// Plaintext, used on loopback when there are no certificates.
    Plain(TcpStream),
    /// Encrypted and authenticated by mutual TLS.
    Tls(Box<TlsStream<TcpStream>>),
}

/// Dispatches a method call to the underlying stream.
macro_rules! either {
    ($stream:expr, $method:ident($($argument:expr),*)) => {
        match $stream.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).$method($($argument),*),
            PeerStream::Tls(stream) => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl AsyncRead for PeerStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        either!(self, poll_read(context, buffer))
    }
}

/// Deliberately not vectored, so that HTTP/2 coalesces messages of up to 1 KiB into one write instead of
/// writing each one separately.
impl AsyncWrite for PeerStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        either!(self, poll_write(context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_shutdown(context))
    }
}
