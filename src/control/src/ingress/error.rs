//! The errors that restart a worker or the connection. The health report shows them with their causes.

use std::io;
use std::path::PathBuf;

use async_nats::jetstream::context::RequestError;
use peat_gateway_cdc::sinks::NatsConnection;
use peat_gateway_cluster::ProposeError;
use peat_gateway_state::{ReadError, Rejection};

/// Why commands can't be consumed.
///
/// The NATS client's errors include the server's text, so they are summarized and aren't sources here.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("could not record the progress")]
    Propose(#[from] ProposeError),
    #[error("could not record the progress: {}", .0.detail)]
    Rejected(Rejection),
    #[error("could not read {}", path.display())]
    Credentials { path: PathBuf, source: io::Error },
    #[error("could not {action}: {}", NatsConnection::summarize(.cause))]
    Nats { action: String, cause: async_nats::Error },
    #[error(
        "could not reach the stream {name}: {}; check that JetStream is enabled for the account",
        NatsConnection::summarize(.cause)
    )]
    StreamUnreachable { name: String, cause: RequestError },
    #[error("the stream {name} was deleted, along with any commands in it; creating it again")]
    StreamDeleted { name: String },
    #[error("could not read from the stream: another reader holds the next command")]
    CommandHeld,
    #[error("the connection was closed")]
    ConnectionClosed,
    /// A subscription ends only when its connection does.
    #[error("the subscription was closed")]
    SubscriptionClosed,
}

impl Error {
    /// Returns the conversion for an error of the NATS client. `action` completes "could not …".
    pub(super) fn nats<E: Into<async_nats::Error>>(action: &str) -> impl FnOnce(E) -> Self {
        move |cause| Self::Nats { action: action.to_owned(), cause: cause.into() }
    }
}
