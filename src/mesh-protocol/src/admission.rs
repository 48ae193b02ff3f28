//! Enrollment over QUIC: how a device that isn't a member yet contacts the enrollment server.
//!
//! ```text
//!   device                                           enrollment server
//!     │ connect, one stream: request, finish ──────────►│ read, check the signature
//!     │                                                 │ Enroll::enroll decides
//!     │◄────────────────────────────── response, finish │
//!     │ close ─────────────────────────────────────────►│ the connection stays open until here
//! ```
//!
//! In released peat-mesh versions, the server closes the connection right after writing. The close can
//! overtake the response, so the device never learns that it was admitted. Here the connection stays open
//! until the device closes it or a timeout expires.
//!
//! Requests are unauthenticated, so concurrency, the duration of each step, and the bytes read are all limited.
//! An invalid request is denied with a reason. [`Enroll`] is notified of it but makes no decision.

use std::error::Error;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use iroh::endpoint::{Connection, ConnectionError, RecvStream, SendStream};
use tokio::io::{AsyncRead, AsyncReadExt as _, copy, sink};
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::enrollment::{
    EnrollmentError, EnrollmentRequest, EnrollmentResponse, ExplainedResponse, LENGTH_BYTES,
    MESSAGE_BYTES_MAX,
};
use crate::link::remote_address;
use crate::link_error::LinkError;

/// Maximum number of concurrent enrollments. Further devices are rejected and should retry.
pub const ENROLLMENTS_MAX: usize = 64;
/// Timeout for a device to send its whole request after connecting.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a decision. After it, the device is told to retry.
pub const DECISION_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a device to read its response and close the connection.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a device waits for its response.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(45);
/// Maximum number of bytes of an oversized request that are read and discarded. Most devices read the
/// rejection only after they have written the whole request.
const DISCARDED_BYTES_MAX: u64 = 1 << 20;

/// Decides which devices are admitted to a mesh.
pub trait Enroll: Debug + Send + Sync {
    /// Decides on a request whose signature has been verified. The future may be dropped after
    /// [`DECISION_TIMEOUT`], in which case the device retries the same request.
    fn enroll(
        &self,
        request: EnrollmentRequest,
        from: Option<SocketAddr>,
    ) -> BoxFuture<'_, ExplainedResponse>;

    /// Reports a request that was denied because it is malformed or not signed by its subject key. Must not
    /// block.
    fn refused(&self, why: &EnrollmentError, from: Option<SocketAddr>);
}

/// The device received no response. It may still have been admitted, so retry with the same key.
#[derive(Debug, thiserror::Error)]
pub enum NoResponse {
    /// The server was unreachable or rejected the connection.
    #[error("failed to enroll: could not connect to the enrollment server")]
    NotReached(#[source] LinkError),
    /// The connection closed before the whole response arrived.
    #[error("failed to enroll: the connection was lost before the response arrived")]
    Lost(#[source] io::Error),
    /// The response timed out.
    #[error("failed to enroll: no response within {RESPONSE_TIMEOUT:?}")]
    Timeout,
    /// The response is malformed.
    #[error(transparent)]
    Malformed(#[from] EnrollmentError),
}

/// Serves one device until it closes the connection or a timeout expires.
pub(crate) async fn admit(connection: Connection, enroll: &dyn Enroll) {
    if let Some(request) = ReceivedRequest::read(connection).await {
        request.serve(enroll).await;
    }
}

/// A request, valid or not, that has yet to be verified and responded to.
pub(crate) struct ReceivedRequest {
    connection: Connection,
    from: Option<SocketAddr>,
    send: SendStream,
    receive: RecvStream,
    request: Result<EnrollmentRequest, EnrollmentError>,
}

impl ReceivedRequest {
    /// Reads a device's request. If none arrives in time, closes the connection and returns `None`.
    pub(crate) async fn read(connection: Connection) -> Option<Self> {
        let from = remote_address(&connection);
        let receiving = async {
            let (send, mut receive) = connection.accept_bi().await?;
            let message = match read_message(&mut receive).await {
                // The device finished its stream early, which counts as a malformed request.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    Err(EnrollmentError::Truncated { field: "announced length" })
                }
                read => read?,
            };
            Ok::<_, Box<dyn Error + Send + Sync>>((send, receive, message))
        };
        let received = timeout(REQUEST_TIMEOUT, receiving).await;
        match received.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok((send, receive, message)) => {
                let request = message.and_then(|message| EnrollmentRequest::decode(&message));
                Some(Self { connection, from, send, receive, request })
            }
            Err(error) => {
                abandon(&connection, &*error, from);
                None
            }
        }
    }

    /// Returns the ID of the mesh that the device wants to join, or `None` if the request is malformed.
    pub(crate) fn mesh_id(&self) -> Option<&str> {
        Some(&self.request.as_ref().ok()?.application().mesh_id)
    }

    pub(crate) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Responds, and waits until the device closes the connection or a timeout expires.
    pub(crate) async fn serve(self, enroll: &dyn Enroll) {
        let Self { connection, from, mut send, receive, request } = self;
        let response = respond(request, enroll, from).await;
        let responding = async {
            send.write_all(&framed(&response.encode())).await?;
            send.finish()?;
            discard(receive).await;
            connection.closed().await;
            Ok::<_, Box<dyn Error + Send + Sync>>(())
        };
        // It isn't an error if the device doesn't close the connection in time.
        match timeout(CLOSE_TIMEOUT, responding).await.unwrap_or(Ok(())) {
            Ok(()) => connection.close(0_u32.into(), b"enrolment ended"),
            Err(error) => abandon(&connection, &*error, from),
        }
    }
}

fn abandon(connection: &Connection, error: &(dyn Error + 'static), from: Option<SocketAddr>) {
    tracing::debug!(error, ?from, "lost connection to an enrolling device");
    connection.close(0_u32.into(), b"no enrolment request came");
}

/// Returns the response to a message, whether or not it is valid.
async fn respond(
    request: Result<EnrollmentRequest, EnrollmentError>,
    enroll: &dyn Enroll,
    from: Option<SocketAddr>,
) -> ExplainedResponse {
    let deny = |why: EnrollmentError, timestamp_ms| {
        enroll.refused(&why, from);
        ExplainedResponse::from(EnrollmentResponse::denied(why.to_string(), timestamp_ms))
    };
    let request = match request {
        Ok(request) => request,
        // An unreadable request has no timestamp.
        Err(error) => return deny(error, 0),
    };
    let timestamp_ms = request.application().timestamp_ms;
    if let Err(error) = request.verify() {
        return deny(error, timestamp_ms);
    }
    // After a timeout the device may or may not be admitted, so the only accurate response is pending.
    timeout(DECISION_TIMEOUT, enroll.enroll(request, from))
        .await
        .unwrap_or_else(|_| ExplainedResponse::pending("the decision timed out", timestamp_ms))
}

async fn discard(receive: RecvStream) {
    // The result doesn't matter, because the connection is closed either way.
    drop(copy(&mut receive.take(DISCARDED_BYTES_MAX), &mut sink()).await);
}

/// Sends an enrollment request on a connection, reads the response, and closes the connection.
pub(crate) async fn send_request(
    connection: Connection,
    request: &EnrollmentRequest,
) -> Result<ExplainedResponse, NoResponse> {
    let exchange = async {
        let (mut send, mut receive) = connection.open_bi().await.map_err(lost)?;
        send.write_all(&framed(&request.encode())).await.map_err(io::Error::from)?;
        send.finish().map_err(io::Error::from)?;
        read_message(&mut receive).await
    };
    let message = timeout(RESPONSE_TIMEOUT, exchange)
        .await
        .map_err(|_| NoResponse::Timeout)?
        .map_err(NoResponse::Lost)?;
    // Closing signals to the server that the response has arrived.
    connection.close(0_u32.into(), b"enrolment response received");
    Ok(ExplainedResponse::decode(&message?)?)
}

fn lost(error: ConnectionError) -> io::Error {
    io::Error::other(error)
}

/// Prefixes a message with its length.
fn framed(message: &[u8]) -> Zeroizing<Vec<u8>> {
    let length = u32::try_from(message.len()).expect("enrollment messages are limited to 64 KiB");
    let mut framed = Zeroizing::new(Vec::with_capacity(LENGTH_BYTES + message.len()));
    framed.extend_from_slice(&length.to_le_bytes());
    framed.extend_from_slice(message);
    framed
}

/// Reads a length-prefixed message. Returns the inner error if the length exceeds the limit.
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
