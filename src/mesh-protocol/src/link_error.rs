//! Errors in establishing a link, and the close codes with which peers reject one.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use iroh::EndpointId;
use iroh::endpoint::{ConnectError, ConnectingError, ConnectionError, TransportErrorCode};
use tokio::task::JoinError;

use crate::handshake::HandshakeError;

/// Close code: the peer failed the formation handshake.
pub const CLOSE_AUTH_FAILED: u32 = 1;
/// Close code: the closing side requires a certificate and has none for its peer.
pub const CLOSE_CERTIFICATE_REQUIRED: u32 = 2;
/// The reason that is sent with [`CLOSE_CERTIFICATE_REQUIRED`].
pub(crate) const CERTIFICATE_REQUIRED_REASON: &[u8] = b"certificate required";
/// Close code: the closing side has not discovered its peer's endpoint ID.
pub const CLOSE_NOT_A_MEMBER: u32 = 3;
/// Overall timeout for authenticating an incoming peer.
pub const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(60);
/// The TLS alert `unknown_ca` (RFC 8446, section 6), with which iroh rejects a key other than the dialed one.
const ALERT_UNKNOWN_CA: u8 = 48;

/// A link could not be established. Nothing but the handshake was exchanged. Retry later.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// The peer did not respond.
    #[error("failed to connect to device: no response within 10 s from {sockets:?}")]
    Unreachable {
        /// The addresses that were tried.
        sockets: Vec<SocketAddr>,
    },
    /// The connection failed.
    #[error("failed to connect to device: connection error")]
    Connection(#[source] Box<dyn Error + Send + Sync>),
    /// The peer is reachable, but the formation handshake failed.
    #[error(transparent)]
    Handshake(#[from] HandshakeError),
    /// The peer closed the connection instead of responding. Codes: 1 wrong secret, 2 certificate required,
    /// 3 not discovered by the peer.
    #[error("failed to connect to device: rejected with code {code}: {reason}")]
    Rejected {
        /// The application code with which the peer closed the connection.
        code: u64,
        /// The text that the peer sent with its close code.
        reason: String,
    },
    /// The peer connected and then either waited for this side to send first, as peat-mesh 0.5.2 to 0.8.0 does,
    /// or started syncing without authenticating. Such a peer can't be accepted; dial it instead.
    #[error(
        "failed to accept device: {peer} connected from {address} but didn't authenticate; it must be dialed"
    )]
    Mute {
        /// The endpoint ID of the peer that didn't authenticate.
        peer: EndpointId,
        /// The address from which the peer connected.
        address: String,
    },
    /// The peer connected with a key that has no valid certificate.
    #[error("failed to accept device: no valid certificate for endpoint ID {peer}")]
    NotCertified {
        /// The peer's endpoint ID, which is the key that needs a certificate.
        peer: EndpointId,
    },
    /// The handshake timed out, on either side.
    #[error("failed to authenticate: the handshake timed out; the link is too slow or was lost")]
    TooSlow,
    /// The handshake task panicked.
    #[error("failed to accept device: the handshake task failed")]
    Broken(#[source] JoinError),
}

impl LinkError {
    /// Whether a peer responded with a different endpoint ID than the one dialed.
    pub fn is_identity_mismatch(&self) -> bool {
        let Self::Connection(error) = self else { return false };
        let Some(ConnectError::Connecting { source, .. }) = error.downcast_ref() else {
            return false;
        };
        let ConnectingError::ConnectionError { source, .. } = source else { return false };
        let mismatch = TransportErrorCode::crypto(ALERT_UNKNOWN_CA);
        matches!(source, ConnectionError::TransportError(error) if error.code == mismatch)
    }

    /// Whether an immediate retry may succeed.
    pub(crate) fn is_worth_retrying(&self) -> bool {
        match self {
            Self::Connection(_) => !self.is_identity_mismatch(),
            Self::Handshake(HandshakeError::Lost { .. }) => true,
            Self::Rejected { code, .. } => {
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
