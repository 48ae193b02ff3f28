//! Imitates how released library versions authenticate incoming connections. Unlike the gateway, each
//! supports only one dialect.

use std::error::Error;
use std::io;

use iroh::endpoint::Connection;
use peat_gateway_crypto::random;
use tokio::time::timeout;

use crate::dialect::Dialect;
use crate::formation_key::{FormationKey, NONCE_BYTES, RESPONSE_BYTES};
use crate::handshake::{Challenge, HANDSHAKE_STEP_TIMEOUT, HandshakeError};

/// The first byte that a connector sends in [`Dialect::Versioned`].
const VERSION: [u8; 1] = [1];
const ACCEPTED: [u8; 1] = [1];
const REJECTED: [u8; 1] = [0];

/// Authenticates the peer of an incoming connection.
///
/// # Errors
/// See [`HandshakeError`]; the caller closes the connection.
pub(super) async fn accept(
    connection: &Connection,
    key: &FormationKey,
    dialect: Dialect,
) -> Result<(), HandshakeError> {
    if dialect == Dialect::Keyless {
        return Ok(());
    }
    let (mut send, mut receive) = within("stream", connection.accept_bi()).await?;
    match dialect {
        Dialect::Versioned => {
            let mut version = [0];
            within("version", receive.read_exact(&mut version)).await?;
            if version != VERSION {
                return Err(malformed("version", format!("it is {}", version[0])));
            }
        }
        Dialect::Named => {
            // Devices wait here without a timeout. A peer with another dialect sends too few bytes, and waits
            // too.
            let mut id_bytes = [0; 2];
            receive.read_exact(&mut id_bytes).await.map_err(|error| lost("name", error))?;
            let mut formation_id = vec![0; u16::from_le_bytes(id_bytes).into()];
            receive.read_exact(&mut formation_id).await.map_err(|error| lost("name", error))?;
        }
        Dialect::Unversioned | Dialect::Keyless => {}
    }
    let mut nonce = [0; NONCE_BYTES];
    random::fill(&mut nonce).map_err(HandshakeError::NoRandomness)?;
    let challenge = Challenge { formation_id: key.formation_id().to_owned(), nonce }.encode();
    let has_lengths = dialect != Dialect::Named;
    if has_lengths {
        let length = u32::try_from(challenge.len()).expect("formation keys limit their ids");
        within("challenge", send.write_all(&length.to_le_bytes())).await?;
    }
    within("challenge", send.write_all(&challenge)).await?;
    if has_lengths {
        let mut length = [0; 4];
        within("response", receive.read_exact(&mut length)).await?;
        let length = u32::from_le_bytes(length);
        if usize::try_from(length) != Ok(RESPONSE_BYTES) {
            return Err(malformed("response", format!("it has {length} bytes")));
        }
    }
    let mut response = [0; RESPONSE_BYTES];
    within("response", receive.read_exact(&mut response)).await?;
    let is_member = key.verify(&nonce, &response);
    within("verdict", send.write_all(if is_member { &ACCEPTED } else { &REJECTED })).await?;
    if is_member { Ok(()) } else { Err(HandshakeError::Rejected) }
}

/// Runs one handshake step with a timeout.
async fn within<T, E: Error + Send + Sync + 'static>(
    step: &'static str,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, HandshakeError> {
    match timeout(HANDSHAKE_STEP_TIMEOUT, work).await {
        Err(_) => Err(HandshakeError::Timeout { step }),
        Ok(outcome) => outcome.map_err(|error| lost(step, error)),
    }
}

fn lost(step: &'static str, error: impl Error + Send + Sync + 'static) -> HandshakeError {
    HandshakeError::Lost { step, source: io::Error::other(error) }
}

fn malformed(step: &'static str, problem: String) -> HandshakeError {
    HandshakeError::Malformed { step, problem }
}
