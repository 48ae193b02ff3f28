//! Finds a peer's dialect by trying one after the other.

use std::time::Duration;

use tokio::time::timeout;

use crate::dialect::Dialect;
use crate::endpoint::{CLOSE_AUTH_FAILED, LinkError, MeshEndpoint, PeerAddress};
use crate::formation_key::FormationKey;
use crate::handshake::HandshakeError;
use crate::link::Link;

/// How long a peer whose dialect is guessed may take to answer; then the next one is tried.
pub const GUESS_TIMEOUT: Duration = Duration::from_secs(8);

impl MeshEndpoint {
    /// Connects to a peer whose dialect is unknown; [`Link::dialect`] tells afterwards.
    ///
    /// `may_be_keyless` says whether the peer's endpoint id was derived from the formation's secret.
    ///
    /// # Errors
    /// See [`LinkError`]: what went wrong in the newest dialect, which most nodes speak.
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
            // What such a node takes for the length of our response is none, and it hangs up.
            LinkError::Refused { code, .. } if *code == u64::from(CLOSE_AUTH_FAILED) => {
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
        timeout(GUESS_TIMEOUT, self.connect(peer, key, dialect))
            .await
            .unwrap_or(Err(LinkError::Handshake(HandshakeError::Timeout { step: "challenge" })))
    }
}
