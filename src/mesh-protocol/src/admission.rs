//! Enrolment over QUIC: how devices that are no members yet reach the node that admits them.
//!
//! ```text
//!   device                                           whoever admits
//!     │ connect, one stream: request, finish ──────────►│ read, check the signature
//!     │                                                 │ Enroll::enroll decides
//!     │◄────────────────────────────── response, finish │
//!     │ close ─────────────────────────────────────────►│ only now the connection ends
//! ```
//!
//! Published services close the connection right after writing, and the close can overtake the
//! response: the device is admitted and never knows. Here the connection stays open until the
//! device closes it or a time limit passes.
//!
//! Anybody may ask, so everything is limited: how many at once, how long each step takes, how much is
//! read. What is no valid request is denied with the reason; [`Enroll`] learns that, and decides nothing.

use std::error::Error;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use iroh::endpoint::{Connection, ConnectionError, RecvStream};
use tokio::io::{AsyncRead, AsyncReadExt as _, copy, sink};
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::enrollment::{
    Decision, EnrollmentError, EnrollmentRequest, EnrollmentResponse, LENGTH_BYTES,
    MESSAGE_BYTES_MAX,
};
use crate::link::remote_address;
use crate::link_error::LinkError;

/// How many devices may be enrolling at once; a further one is turned away and should try again.
pub const ENROLLMENTS_MAX: usize = 64;
/// How long a device may take from its connection to the end of its request; then it is turned away.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a decision may take; then the device is told to ask again.
pub const DECISION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a device may take to read its response and to close; then the connection ends.
pub const FAREWELL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a device waits for its response.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(45);
/// How much of an oversized request is read and thrown away, in bytes. Most devices read the refusal only
/// when they have written everything.
const DISCARDED_BYTES_MAX: u64 = 1 << 20;

/// Decides which devices are admitted to a mesh.
pub trait Enroll: Debug + Send + Sync {
    /// Decides about a request whose signature is that of its key. It may be dropped after
    /// [`DECISION_TIMEOUT`]; the device then asks again with the same request.
    fn enroll(
        &self,
        request: EnrollmentRequest,
        from: Option<SocketAddr>,
    ) -> BoxFuture<'_, EnrollmentResponse>;

    /// Reports a request that was denied as unreadable, or as not signed by the named key. Must not
    /// block.
    fn refused(&self, why: &EnrollmentError, from: Option<SocketAddr>);
}

/// A device got no response. It may have been admitted all the same: ask again, with the same key.
#[derive(Debug, thiserror::Error)]
pub enum NoResponse {
    /// The admitting node was not reached, or turned the device away.
    #[error("enrol: nobody was asked")]
    NotReached(#[source] LinkError),
    /// The connection ended before the whole response came.
    #[error("enrol: the connection was lost before the response came")]
    Lost(#[source] io::Error),
    /// Nothing came in time.
    #[error("enrol: no response within {RESPONSE_TIMEOUT:?}")]
    Timeout,
    /// What came is no response.
    #[error(transparent)]
    Malformed(#[from] EnrollmentError),
}

/// Serves one device until it closes the connection, or a time limit does.
pub(crate) async fn admit(connection: Connection, enroll: &dyn Enroll) {
    let from = remote_address(&connection);
    match serve(&connection, enroll, from).await {
        Ok(()) => connection.close(0_u32.into(), b"enrolment ended"),
        Err(error) => {
            tracing::debug!(error = &*error, ?from, "a device that wanted to enrol was lost");
            connection.close(0_u32.into(), b"no enrolment request came");
        }
    }
}

async fn serve(
    connection: &Connection,
    enroll: &dyn Enroll,
    from: Option<SocketAddr>,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let asked = async {
        let (send, mut receive) = connection.accept_bi().await?;
        let request = match read_message(&mut receive).await {
            // The device finished its stream early, which counts as a malformed request.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(EnrollmentError::Truncated { field: "announced length" })
            }
            read => read?,
        };
        Ok::<_, Box<dyn Error + Send + Sync>>((send, receive, request))
    };
    let (mut send, receive, request) = timeout(REQUEST_TIMEOUT, asked).await??;
    let response = respond(request, enroll, from).await;
    let farewell = async {
        send.write_all(&framed(&response.encode())).await?;
        send.finish()?;
        discard(receive).await;
        connection.closed().await;
        Ok(())
    };
    // A device that doesn't close has had its time.
    timeout(FAREWELL_TIMEOUT, farewell).await.unwrap_or(Ok(()))
}

/// Returns a response to whatever came.
async fn respond(
    message: Result<Zeroizing<Vec<u8>>, EnrollmentError>,
    enroll: &dyn Enroll,
    from: Option<SocketAddr>,
) -> EnrollmentResponse {
    let deny = |why: EnrollmentError, timestamp_ms| {
        enroll.refused(&why, from);
        EnrollmentResponse::denied(why.to_string(), timestamp_ms)
    };
    let request = match message.and_then(|message| EnrollmentRequest::decode(&message)) {
        Ok(request) => request,
        // An unreadable request has no timestamp.
        Err(error) => return deny(error, 0),
    };
    let timestamp_ms = request.application().timestamp_ms;
    if let Err(error) = request.verify() {
        return deny(error, timestamp_ms);
    }
    // After a timeout the device may or may not be admitted, so only "ask again" is a true answer.
    timeout(DECISION_TIMEOUT, enroll.enroll(request, from))
        .await
        .unwrap_or(EnrollmentResponse { decision: Decision::Pending, timestamp_ms })
}

async fn discard(receive: RecvStream) {
    // The result doesn't matter: the connection ends either way.
    drop(copy(&mut receive.take(DISCARDED_BYTES_MAX), &mut sink()).await);
}

/// Asks for admission over a connection, and closes it.
pub(crate) async fn ask(
    connection: Connection,
    request: &EnrollmentRequest,
) -> Result<EnrollmentResponse, NoResponse> {
    let asking = async {
        let (mut send, mut receive) = connection.open_bi().await.map_err(lost)?;
        send.write_all(&framed(&request.encode())).await.map_err(io::Error::from)?;
        send.finish().map_err(io::Error::from)?;
        read_message(&mut receive).await
    };
    let message = timeout(RESPONSE_TIMEOUT, asking)
        .await
        .map_err(|_| NoResponse::Timeout)?
        .map_err(NoResponse::Lost)?;
    // This tells the other side that the response has come.
    connection.close(0_u32.into(), b"enrolment response received");
    Ok(EnrollmentResponse::decode(&message?)?)
}

fn lost(error: ConnectionError) -> io::Error {
    io::Error::other(error)
}

/// Puts a message's length before it.
fn framed(message: &[u8]) -> Zeroizing<Vec<u8>> {
    let length = u32::try_from(message.len()).expect("enrolment messages are limited to 64 KiB");
    let mut framed = Zeroizing::new(Vec::with_capacity(LENGTH_BYTES + message.len()));
    framed.extend_from_slice(&length.to_le_bytes());
    framed.extend_from_slice(message);
    framed
}

/// Reads a message after its length; the inner error if it announces more than is allowed.
async fn read_message(
    receive: &mut (impl AsyncRead + Unpin),
) -> io::Result<Result<Zeroizing<Vec<u8>>, EnrollmentError>> {
    let mut length = [0; LENGTH_BYTES];
    receive.read_exact(&mut length).await?;
    let bytes = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
    if bytes > MESSAGE_BYTES_MAX {
        return Ok(Err(EnrollmentError::TooLong { bytes }));
    }
    let mut message = Zeroizing::new(vec![0; bytes]);
    receive.read_exact(&mut message).await?;
    Ok(Ok(message))
}
