//! Detects a peer's dialect by trying each in turn.

use std::time::Duration;

use crate::dialect::Dialect;
use crate::endpoint::{CLOSE_AUTH_FAILED, LinkError, MeshEndpoint, PeerAddress};
use crate::formation_key::FormationKey;
use crate::handshake::HandshakeError;
use crate::link::Link;

/// How long a reachable peer may ignore a guessed dialect before the next one is tried.
pub const GUESS_TIMEOUT: Duration = Duration::from_secs(8);

impl MeshEndpoint {
    /// Connects to a peer whose dialect is unknown. [`Link::dialect`] returns the detected dialect.
    ///
    /// Set `may_be_keyless` if the peer's endpoint ID was derived from the formation's secret.
    ///
    /// # Errors
    /// See [`LinkError`]. Returns the error for the newest dialect, which most devices use.
    pub async fn connect_guessing(
        &self,
        peer: &PeerAddress,
        key: &FormationKey,
        may_be_keyless: bool,
    ) -> Result<Link, LinkError> {
        let first = match self.guess(peer, key, Dialect::Versioned).await {
            Ok(link) => return Ok(link),
            Err(error) => error,
        };
        let others: &[Dialect] = match &first {
            // An unversioned peer reads the preamble as part of the response length, finds it invalid, and
            // closes the connection.
            LinkError::Rejected { code, .. } if *code == u64::from(CLOSE_AUTH_FAILED) => {
                &[Dialect::Unversioned]
            }
            LinkError::Handshake(HandshakeError::Timeout { step: "challenge" }) => {
                &[Dialect::Named, Dialect::Keyless]
            }
            _ => &[],
        };
        for dialect in others {
            if *dialect == Dialect::Keyless && !may_be_keyless {
                continue;
            }
            if let Ok(link) = self.guess(peer, key, *dialect).await {
                return Ok(link);
            }
        }
        Err(first)
    }

    async fn guess(
        &self,
        peer: &PeerAddress,
        key: &FormationKey,
        dialect: Dialect,
    ) -> Result<Link, LinkError> {
        self.connect_with(peer, key, dialect, Some(GUESS_TIMEOUT)).await
    }
}
