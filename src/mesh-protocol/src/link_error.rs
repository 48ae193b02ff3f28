//! Why no link to a peer came about, and the codes with which peers refuse one.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use iroh::EndpointId;
use tokio::task::JoinError;

use crate::handshake::HandshakeError;

/// Close code: the peer failed the formation handshake.
pub const CLOSE_AUTH_FAILED: u32 = 1;
/// Close code: the node demands a certificate that it does not have of us.
pub const CLOSE_CERTIFICATE_REQUIRED: u32 = 2;
/// Close code: the node has not discovered our endpoint id.
pub const CLOSE_NOT_A_MEMBER: u32 = 3;
/// How long an incoming peer may take until it is authenticated, all steps together.
pub const GREETING_TIMEOUT: Duration = Duration::from_secs(60);

/// No link to a peer came about. Nothing was exchanged but the handshake; try again later.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// The peer did not answer.
    #[error("connect to a mesh node: no answer within 10 s from {sockets:?}")]
    Unreachable {
        /// The addresses that were tried.
        sockets: Vec<SocketAddr>,
    },
    /// The connection failed.
    #[error("connect to a mesh node: the connection failed")]
    Connection(#[source] Box<dyn Error + Send + Sync>),
    /// The peer speaks, but not the formation's language.
    #[error(transparent)]
    Handshake(#[from] HandshakeError),
    /// The peer closed the connection instead of answering. Codes: 1 wrong secret, 2 certificate
    /// required, 3 not discovered by the node.
    #[error("connect to a mesh node: it refused with code {code}: {reason}")]
    Refused {
        /// The application code with which the peer closed the connection.
        code: u64,
        /// The text that the peer sent with its close code.
        reason: String,
    },
    /// The peer connected, and then waited for us, as published nodes of 0.5.2 to 0.8.0 do, or began without
    /// authenticating. Such a node can't be accepted; dial it instead.
    #[error(
        "accept a mesh node: {peer} connected from {address} and didn't authenticate; it must be dialled"
    )]
    Mute {
        /// The endpoint id of the peer that didn't authenticate.
        peer: EndpointId,
        /// The address from which the peer connected.
        address: String,
    },
    /// The peer connected with a key of which there is no valid certificate.
    #[error("accept a mesh node: there is no valid certificate of its endpoint id {peer}")]
    NotCertified {
        /// The peer's endpoint id: the key that is to be certified.
        peer: EndpointId,
    },
    /// The peer took too long for all steps together.
    #[error("accept a mesh node: it was not authenticated within {} s", GREETING_TIMEOUT.as_secs())]
    TooSlow,
    /// The task of a handshake panicked.
    #[error("accept a mesh node: the handshake broke off")]
    Broken(#[source] JoinError),
}

impl LinkError {
    /// Whether another attempt at once may succeed.
    pub(crate) fn is_worth_retrying(&self) -> bool {
        match self {
            Self::Connection(_) => true,
            Self::Handshake(HandshakeError::Lost { .. }) => true,
            Self::Refused { code, .. } => {
                *code != u64::from(CLOSE_AUTH_FAILED)
                    && *code != u64::from(CLOSE_CERTIFICATE_REQUIRED)
            }
            Self::Unreachable { .. }
            | Self::Handshake(_)
            | Self::Mute { .. }
            | Self::NotCertified { .. }
            | Self::TooSlow
            | Self::Broken(_) => false,
        }
    }
}
