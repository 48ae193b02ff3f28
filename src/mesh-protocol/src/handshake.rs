//! Formation authentication at the start of a sync connection.
//!
//! ```text
//!   connector                                   acceptor
//!      0x01 ─────────────────────────────────────►
//!      ◄──────────── u32 LE length, u16 LE id length, formation id, 32 nonce
//!      u32 LE 32, response ──────────────────────►
//!      ◄───────────────────────── verdict: 0x01 accepted, anything else rejected
//! ```
//!
//! The connector's first byte is required: the acceptor doesn't see a QUIC stream until data arrives on it,
//! so without that byte both sides would wait indefinitely.
//!
//! Devices that use peat-protocol up to 0.9.0-rc.58, such as ATAK plugins, send the formation ID first and
//! don't prefix messages with a length:
//!
//! ```text
//!      u16 LE id length, formation id ───────────►
//!      ◄──────── u16 LE id length, formation id, 32 nonce
//!      response ─────────────────────────────────►
//!      ◄───────────────────────────────── verdict
//! ```
//!
//! An acceptor detects and supports both dialects. peat-mesh 0.5.2 to 0.8.0 uses the first dialect without
//! its first byte. To reach such a peer, a connector sends its response's length, `20 00 00 00`, before the
//! challenge arrives. See [`Dialect`] for the full list.

use std::io;
use std::time::Duration;

use peat_gateway_crypto::random;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::dialect::Dialect;
use crate::formation_key::{FormationKey, NONCE_BYTES, RESPONSE_BYTES};
use crate::reader::Reader;

/// Timeout for each step of the handshake.
pub const HANDSHAKE_STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a challenge that a connector accepts, in bytes.
pub const CHALLENGE_BYTES_MAX: usize = 1024;
/// Maximum size of a response that an acceptor reads, in bytes.
pub const RESPONSE_MESSAGE_BYTES_MAX: usize = 256;

/// `FORMATION_AUTH_VERSION`: the first byte that the connector sends.
const PREAMBLE: u8 = 0x01;
const ACCEPTED: u8 = 0x01;
const REJECTED: u8 = 0x00;

/// A peer could not be authenticated; its connection is closed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The peer belongs to another formation.
    #[error(
        "authentication failed: the device belongs to formation {theirs:?}, not {ours:?}; check the \
         formation ID on both sides"
    )]
    WrongFormation {
        /// The local formation ID.
        ours: String,
        /// The formation ID in the challenge.
        theirs: String,
    },
    /// The two sides have different secrets.
    #[error("authentication failed: the response was rejected; check the shared key on both sides")]
    Rejected,
    /// The peer doesn't follow this handshake protocol.
    #[error("authentication failed: the peer's {step} is malformed: {problem}")]
    Malformed {
        /// The handshake step at which the unexpected bytes arrived.
        step: &'static str,
        /// A description of the problem.
        problem: String,
    },
    /// A step timed out.
    #[error("authentication failed: timed out after 30 s waiting for the peer's {step}")]
    Timeout {
        /// The step that timed out.
        step: &'static str,
    },
    /// The stream failed or closed. A peer that rejects the response usually closes before its verdict arrives.
    #[error("authentication failed: the connection was lost during the {step}")]
    Lost {
        /// The handshake step that was in progress.
        step: &'static str,
        /// The error of the read or write.
        #[source]
        source: io::Error,
    },
    /// The operating system's random number generator failed.
    #[error("authentication failed: could not generate a nonce: {0}")]
    NoRandomness(random::Error),
}

/// The challenge that an acceptor sends.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Challenge {
    /// The formation that the acceptor belongs to.
    pub formation_id: String,
    /// The nonce that the connector must respond to.
    pub nonce: [u8; NONCE_BYTES],
}

impl Challenge {
    /// Returns the wire form, without the length prefix.
    ///
    /// # Panics
    /// The formation ID is longer than 65535 bytes, which [`FormationKey`] never allows.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let id_bytes =
            u16::try_from(self.formation_id.len()).expect("formation keys limit their ids");
        [&id_bytes.to_le_bytes(), self.formation_id.as_bytes(), &self.nonce].concat()
    }

    /// Decodes a challenge. Trailing bytes are an error.
    ///
    /// # Errors
    /// [`HandshakeError::Malformed`].
    pub fn decode(input: &[u8]) -> Result<Self, HandshakeError> {
        let malformed = |problem: &str| HandshakeError::Malformed {
            step: "challenge",
            problem: problem.to_owned(),
        };
        let mut reader = Reader::new(input);
        let missing = |_| malformed("it is too short");
        let id_bytes = usize::from(reader.u16_le("id length").map_err(missing)?);
        let formation_id = reader.take(id_bytes, "formation id").map_err(missing)?;
        let nonce = reader.array("nonce").map_err(missing)?;
        if !reader.is_empty() {
            return Err(malformed("trailing data follows the nonce"));
        }
        let formation_id =
            str::from_utf8(formation_id).map_err(|_| malformed("the formation ID is not UTF-8"))?;
        Ok(Self { formation_id: formation_id.to_owned(), nonce })
    }
}

/// Authenticates to a dialed peer, on the first stream of the connection.
///
/// # Errors
/// See [`HandshakeError`]; the caller closes the connection.
pub async fn connect<W, R>(
    send: &mut W,
    receive: &mut R,
    key: &FormationKey,
    dialect: Dialect,
) -> Result<(), HandshakeError>
where
    W: AsyncWrite + Unpin,
    R: AsyncRead + Unpin,
{
    let response_length = response_length();
    // The acceptor sees a QUIC stream only once bytes are sent on it.
    match dialect {
        Dialect::Versioned => write(send, &[PREAMBLE], "preamble").await?,
        Dialect::Unversioned => write(send, &response_length, "preamble").await?,
        Dialect::Named => write(send, &named(key.formation_id()), "preamble").await?,
        Dialect::Keyless => return Ok(()),
    }
    let challenge = match dialect {
        Dialect::Named => read_challenge_without_length(receive).await?,
        _ => read_message(receive, CHALLENGE_BYTES_MAX, "challenge").await?,
    };
    let challenge = Challenge::decode(&challenge)?;
    if challenge.formation_id != key.formation_id() {
        return Err(HandshakeError::WrongFormation {
            ours: key.formation_id().to_owned(),
            theirs: challenge.formation_id,
        });
    }
    let response = key.respond(&challenge.nonce);
    match dialect {
        Dialect::Versioned => write_message(send, &response, "response").await?,
        _ => write(send, &response, "response").await?,
    }
    let mut verdict = [REJECTED];
    read(receive, &mut verdict, "verdict").await?;
    if verdict == [ACCEPTED] { Ok(()) } else { Err(HandshakeError::Rejected) }
}

fn response_length() -> [u8; 4] {
    u32::try_from(RESPONSE_BYTES).expect("it is 32").to_le_bytes()
}

/// Returns the length-prefixed formation ID that peat-protocol sends as its preamble.
fn named(formation_id: &str) -> Vec<u8> {
    let id_bytes = u16::try_from(formation_id.len()).expect("formation keys limit their ids");
    [&id_bytes.to_le_bytes(), formation_id.as_bytes()].concat()
}

async fn read_challenge_without_length<R: AsyncRead + Unpin>(
    receive: &mut R,
) -> Result<Vec<u8>, HandshakeError> {
    let mut id_bytes = [0; 2];
    read(receive, &mut id_bytes, "challenge").await?;
    let rest = usize::from(u16::from_le_bytes(id_bytes)) + NONCE_BYTES;
    let bytes = id_bytes.len() + rest;
    if bytes > CHALLENGE_BYTES_MAX {
        return Err(too_long("challenge", bytes, CHALLENGE_BYTES_MAX));
    }
    let mut challenge = vec![0; bytes];
    challenge[..id_bytes.len()].copy_from_slice(&id_bytes);
    read(receive, &mut challenge[id_bytes.len()..], "challenge").await?;
    Ok(challenge)
}

/// Authenticates an incoming peer on its first stream, and returns the peer's dialect. The caller then
/// finishes the sending half.
///
/// # Errors
/// See [`HandshakeError`]; the caller closes the connection. A rejected peer has been sent the verdict.
pub async fn accept<W, R>(
    send: &mut W,
    receive: &mut R,
    key: &FormationKey,
) -> Result<Dialect, HandshakeError>
where
    W: AsyncWrite + Unpin,
    R: AsyncRead + Unpin,
{
    Ok(accept_either(send, receive, key, None).await?.0)
}

/// Like [`accept`], but also accepts `other`, a key of the same formation. Returns whether the peer used that one.
pub(crate) async fn accept_either<W, R>(
    send: &mut W,
    receive: &mut R,
    key: &FormationKey,
    other: Option<&FormationKey>,
) -> Result<(Dialect, bool), HandshakeError>
where
    W: AsyncWrite + Unpin,
    R: AsyncRead + Unpin,
{
    let dialect = detect_dialect(receive).await?;
    let mut nonce = [0; NONCE_BYTES];
    random::fill(&mut nonce).map_err(HandshakeError::NoRandomness)?;
    let challenge = Challenge { formation_id: key.formation_id().to_owned(), nonce }.encode();
    let response: [u8; RESPONSE_BYTES] = match dialect {
        Dialect::Versioned => {
            write_message(send, &challenge, "challenge").await?;
            let message = read_message(receive, RESPONSE_MESSAGE_BYTES_MAX, "response").await?;
            message.as_slice().try_into().map_err(|_| HandshakeError::Malformed {
                step: "response",
                problem: format!("it has {} bytes instead of {RESPONSE_BYTES}", message.len()),
            })?
        }
        _ => {
            write(send, &challenge, "challenge").await?;
            let mut response = [0; RESPONSE_BYTES];
            read(receive, &mut response, "response").await?;
            response
        }
    };
    let used_other = other.is_some_and(|other| other.verify(&nonce, &response));
    if used_other || key.verify(&nonce, &response) {
        write(send, &[ACCEPTED], "verdict").await?;
        Ok((dialect, used_other))
    } else {
        write(send, &[REJECTED], "verdict").await?;
        Err(HandshakeError::Rejected)
    }
}

/// Detects the dialect from the connector's preamble. Only a one-byte ID is ambiguous, because its length
/// looks like the version. Devices that use the named dialect limit IDs to 222 bytes.
async fn detect_dialect<R: AsyncRead + Unpin>(receive: &mut R) -> Result<Dialect, HandshakeError> {
    let mut first = [0];
    read(receive, &mut first, "preamble").await?;
    if first == [PREAMBLE] {
        return Ok(Dialect::Versioned);
    }
    let mut second = [0];
    read(receive, &mut second, "preamble").await?;
    if second != [0] {
        let problem = format!("{:#04x} is neither version 1 nor the length of an ID", first[0]);
        return Err(HandshakeError::Malformed { step: "preamble", problem });
    }
    // The ID isn't checked here. It is an input to the response, so a wrong ID fails verification.
    let mut formation_id = vec![0; first[0].into()];
    read(receive, &mut formation_id, "formation id").await?;
    Ok(Dialect::Named)
}

async fn write_message<W: AsyncWrite + Unpin>(
    send: &mut W,
    message: &[u8],
    step: &'static str,
) -> Result<(), HandshakeError> {
    let length = u32::try_from(message.len()).expect("challenges and responses are short");
    write(send, &[&length.to_le_bytes(), message].concat(), step).await
}

async fn read_message<R: AsyncRead + Unpin>(
    receive: &mut R,
    bytes_max: usize,
    step: &'static str,
) -> Result<Vec<u8>, HandshakeError> {
    let mut length = [0; 4];
    read(receive, &mut length, step).await?;
    let bytes = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
    if bytes > bytes_max {
        return Err(too_long(step, bytes, bytes_max));
    }
    let mut message = vec![0; bytes];
    read(receive, &mut message, step).await?;
    Ok(message)
}

fn too_long(step: &'static str, bytes: usize, bytes_max: usize) -> HandshakeError {
    let problem = format!("{bytes} bytes are over the limit of {bytes_max}");
    HandshakeError::Malformed { step, problem }
}

async fn write<W: AsyncWrite + Unpin>(
    send: &mut W,
    bytes: &[u8],
    step: &'static str,
) -> Result<(), HandshakeError> {
    let written = async {
        send.write_all(bytes).await?;
        send.flush().await
    };
    step_result(timeout(HANDSHAKE_STEP_TIMEOUT, written).await, step)
}

async fn read<R: AsyncRead + Unpin>(
    receive: &mut R,
    buffer: &mut [u8],
    step: &'static str,
) -> Result<(), HandshakeError> {
    let read = async { receive.read_exact(buffer).await.map(|_| ()) };
    step_result(timeout(HANDSHAKE_STEP_TIMEOUT, read).await, step)
}

fn step_result<E>(
    outcome: Result<io::Result<()>, E>,
    step: &'static str,
) -> Result<(), HandshakeError> {
    match outcome {
        Err(_) => Err(HandshakeError::Timeout { step }),
        Ok(result) => result.map_err(|source| HandshakeError::Lost { step, source }),
    }
}
