//! Remembers why a simulated device has no link to a peer, so that it can report the reason.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use iroh::EndpointId;
use iroh::endpoint::{Connection, ConnectionError};

use crate::endpoint::{CLOSE_AUTH_FAILED, CLOSE_CERTIFICATE_REQUIRED, LinkError};
use crate::handshake::HandshakeError;

/// Why the last attempt to connect to a peer failed.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum LinkFailure {
    /// The peer didn't respond.
    Unreachable,
    /// The peer admits only devices with a valid certificate.
    CertificateRequired,
    /// The peer has a different app ID or formation secret.
    NotAMember,
    /// Any other failure, with its description.
    Other(String),
}

impl LinkFailure {
    /// Returns the rejection that a peer's close code stands for, if any.
    fn of_close_code(code: u64) -> Option<Self> {
        match u32::try_from(code).ok()? {
            CLOSE_CERTIFICATE_REQUIRED => Some(Self::CertificateRequired),
            CLOSE_AUTH_FAILED => Some(Self::NotAMember),
            _ => None,
        }
    }

    fn of_error(error: &LinkError) -> Self {
        let known = match error {
            LinkError::Unreachable { .. } => Some(Self::Unreachable),
            LinkError::Rejected { code, .. } => Self::of_close_code(*code),
            LinkError::Handshake(
                HandshakeError::Rejected | HandshakeError::WrongFormation { .. },
            ) => Some(Self::NotAMember),
            _ => None,
        };
        known.unwrap_or_else(|| {
            let cause = std::error::Error::source(error).map(|cause| format!(": {cause}"));
            Self::Other(format!("{error}{}", cause.unwrap_or_default()))
        })
    }
}

/// The outcome of the last attempt for each peer that the device dials, if it failed. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct LinkFailures(Arc<Mutex<BTreeMap<EndpointId, LinkFailure>>>);

impl LinkFailures {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<EndpointId, LinkFailure>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn of(&self, peer: &EndpointId) -> Option<LinkFailure> {
        self.lock().get(peer).cloned()
    }

    /// Records that dialing a peer failed.
    pub(super) fn record_error(&self, peer: EndpointId, error: &LinkError) {
        self.lock().insert(peer, LinkFailure::of_error(error));
    }

    /// Records how a dialed connection ended. The gateway checks certificates after the handshake, so its
    /// rejection arrives as the close code of an established connection.
    pub(super) fn record_closed(&self, connection: &Connection) {
        let rejection = match connection.close_reason() {
            Some(ConnectionError::ApplicationClosed(close)) => {
                LinkFailure::of_close_code(close.error_code.into_inner())
            }
            _ => None,
        };
        match rejection {
            Some(rejection) => self.lock().insert(connection.remote_id(), rejection),
            None => self.lock().remove(&connection.remote_id()),
        };
    }
}
