//! The request and the response with which a device is admitted to a mesh.
//!
//! ```text
//!   device                                              whoever admits
//!     │ open a stream, u32 LE length │ request, finish ──►│
//!     │◄─ u32 LE length │ response, finish                │
//!
//!   request:  32 subject key │ u8 + mesh id │ u8 + node id │ u8 tier │ u16 LE + token │
//!             u64 LE time (ms) │ 64 signature of all before
//!   response: u8 status │ u16 LE + reason │ u8 has certificate (u16 LE + certificate) │
//!             u8 has secret (u16 LE + formation secret) │ u64 LE time (ms)
//! ```
//!
//! The signature proves that the device holds the key to be certified. The token entitles the
//! device to a certificate.

use std::fmt;

use ed25519_dalek::{Signer as _, SigningKey};
use zeroize::Zeroizing;

use crate::certificate::{self, CertificateError, ID_BYTES_MAX, MeshCertificate, Tier};
use crate::reader::{Missing, Reader};

/// The application protocol of connections that enrol.
pub const ENROLL_ALPN: &[u8] = b"peat/enroll/1";
/// Longest request and longest response, in bytes without their length; longer ones are refused.
pub const MESSAGE_BYTES_MAX: usize = 65_536;
/// Bytes of the length before each message.
pub const LENGTH_BYTES: usize = 4;
/// Longest token of a request, in bytes, chosen to fit beside the longest ids. Longer tokens are
/// refused.
pub const TOKEN_BYTES_MAX: usize = MESSAGE_BYTES_MAX - REQUEST_FIXED_BYTES - 2 * ID_BYTES_MAX;
/// Longest reason of a refusal, in bytes. A longer reason is cut, both when sent and when received.
pub const REASON_BYTES_MAX: usize = 1024;

/// Bytes of an encoded request besides its ids and its token.
const REQUEST_FIXED_BYTES: usize = 109;
/// Room for every response: 18 fixed bytes and a secret, with either a reason or a certificate, which has
/// at most 658.
const RESPONSE_BYTES_MAX: usize = 64 + REASON_BYTES_MAX;

/// A message could not be made, read or verified.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum EnrollmentError {
    /// A field is too long to be carried.
    #[error("build an enrolment message: its {field} has {bytes} bytes, at most {max} are allowed")]
    FieldTooLong {
        /// The name of the field that is too long.
        field: &'static str,
        /// The length of the refused field.
        bytes: usize,
        /// Longest that is allowed.
        max: usize,
    },
    /// The message is longer than any that is allowed.
    #[error("decode an enrolment message: {bytes} bytes are over the limit of {MESSAGE_BYTES_MAX}")]
    TooLong {
        /// The length of the refused message.
        bytes: usize,
    },
    /// The message ends inside a field.
    #[error("decode an enrolment message: it ends inside its {field}")]
    Truncated {
        /// The name of the field that was cut short.
        field: &'static str,
    },
    /// A text is not UTF-8.
    #[error("decode an enrolment message: its {field} is not UTF-8")]
    NotUtf8 {
        /// The name of the field with the invalid text.
        field: &'static str,
    },
    /// The tier byte is unknown.
    #[error("decode an enrolment request: {byte} is not a tier")]
    UnknownTier {
        /// The value that names no tier.
        byte: u8,
    },
    /// The status byte is unknown.
    #[error("decode an enrolment response: {byte} is not a status")]
    UnknownStatus {
        /// The value that names no decision.
        byte: u8,
    },
    /// The response approves, but has no certificate.
    #[error("decode an enrolment response: it approves without a certificate; enrol again")]
    NoCertificate,
    /// The response has a certificate that is none.
    #[error("decode an enrolment response")]
    Certificate(#[source] CertificateError),
    /// The response has a formation secret that is none.
    #[error("decode an enrolment response: the formation secret has {bytes} bytes instead of 32")]
    NotASecret {
        /// The length of the field, which no formation secret has.
        bytes: usize,
    },
    /// The device did not sign the request as it is.
    #[error(
        "verify an enrolment request: its signature is not that of its key; whoever sent it may not \
         have that key"
    )]
    BadSignature,
}

impl From<Missing> for EnrollmentError {
    fn from(missing: Missing) -> Self {
        Self::Truncated { field: missing.0 }
    }
}

/// What a device asks for.
#[derive(Clone, Eq, PartialEq)]
pub struct Application {
    /// The mesh that the device wants to join; at most [`ID_BYTES_MAX`] bytes.
    pub mesh_id: String,
    /// The name that the device wants; at most [`ID_BYTES_MAX`] bytes.
    pub node_id: String,
    /// The tier that the device wants. The admitting node may grant another.
    pub requested_tier: Tier,
    /// The token that entitles the device: opaque bytes, at most [`TOKEN_BYTES_MAX`]. Secret.
    pub token: Zeroizing<Vec<u8>>,
    /// The time of the request by the device's clock, Unix time in ms.
    pub timestamp_ms: u64,
}

impl fmt::Debug for Application {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Application")
            .field("mesh_id", &self.mesh_id)
            .field("node_id", &self.node_id)
            .field("requested_tier", &self.requested_tier)
            .field("timestamp_ms", &self.timestamp_ms)
            .finish_non_exhaustive()
    }
}

/// An application that a device has signed.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct EnrollmentRequest {
    application: Application,
    subject_key: [u8; 32],
    signature: [u8; 64],
}

impl EnrollmentRequest {
    /// Signs an application with the key that is to be certified.
    ///
    /// # Errors
    /// An id or the token is longer than the protocol allows.
    pub fn sign(application: Application, subject: &SigningKey) -> Result<Self, EnrollmentError> {
        check_length(application.mesh_id.len(), ID_BYTES_MAX, "mesh id")?;
        check_length(application.node_id.len(), ID_BYTES_MAX, "node id")?;
        check_length(application.token.len(), TOKEN_BYTES_MAX, "token")?;
        let subject_key = subject.verifying_key().to_bytes();
        let mut request = Self { application, subject_key, signature: [0; 64] };
        request.signature = subject.sign(&request.signed_bytes()).to_bytes();
        Ok(request)
    }

    /// Returns what the device asks for.
    #[must_use]
    pub fn application(&self) -> &Application {
        &self.application
    }

    /// Returns the public key that is to be certified.
    #[must_use]
    pub fn subject_key(&self) -> [u8; 32] {
        self.subject_key
    }

    /// Checks that the request's author has the key that is to be certified. The request may still
    /// be a replay.
    ///
    /// # Errors
    /// The signature doesn't verify; refuse the request.
    pub fn verify(&self) -> Result<(), EnrollmentError> {
        certificate::verify(&self.subject_key, &self.signed_bytes(), &self.signature)
            .ok_or(EnrollmentError::BadSignature)
    }

    /// Returns the form that travels. Secret, as the token is in it.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        let mut encoded = self.signed_bytes();
        encoded.extend_from_slice(&self.signature);
        encoded
    }

    /// Decodes a request without verifying its signature. Trailing bytes are ignored.
    ///
    /// # Errors
    /// The input is not a request: refuse it.
    pub fn decode(input: &[u8]) -> Result<Self, EnrollmentError> {
        let mut reader = reader(input)?;
        let subject_key = reader.array("subject key")?;
        let mesh_id = read_id(&mut reader, "mesh id")?;
        let node_id = read_id(&mut reader, "node id")?;
        let tier_byte = reader.u8("tier")?;
        let requested_tier =
            Tier::from_byte(tier_byte).ok_or(EnrollmentError::UnknownTier { byte: tier_byte })?;
        let token = Zeroizing::new(read_long(&mut reader, "token")?.to_vec());
        let timestamp_ms = reader.u64_le("time")?;
        let signature = reader.array("signature")?;
        let application = Application { mesh_id, node_id, requested_tier, token, timestamp_ms };
        Ok(Self { application, subject_key, signature })
    }

    /// Returns the bytes that the signature covers: all fields before the signature.
    fn signed_bytes(&self) -> Zeroizing<Vec<u8>> {
        let application = &self.application;
        let ids = application.mesh_id.len() + application.node_id.len();
        // The full size is reserved, because a reallocation would leave a copy of the token in
        // freed memory.
        let capacity = REQUEST_FIXED_BYTES + ids + application.token.len();
        let mut signed = Zeroizing::new(Vec::with_capacity(capacity));
        signed.extend_from_slice(&self.subject_key);
        certificate::put_id(&mut signed, &application.mesh_id);
        certificate::put_id(&mut signed, &application.node_id);
        signed.push(application.requested_tier.byte());
        put_long(&mut signed, &application.token);
        signed.extend_from_slice(&application.timestamp_ms.to_le_bytes());
        signed
    }
}

/// What was decided about a request.
#[derive(Clone, Eq, PartialEq)]
pub enum Decision {
    /// An operator still has to decide. Ask again later.
    Pending,
    /// The device is admitted.
    Approved {
        /// The certificate issued for the device's key.
        certificate: Box<MeshCertificate>,
        /// The secret that all members share, where the mesh hands it out on enrolment.
        formation_secret: Option<Zeroizing<[u8; 32]>>,
    },
    /// The device is not admitted.
    Denied {
        /// The reason for the denial, as the device is told.
        reason: String,
    },
    /// The device was admitted once, and is no longer.
    Revoked {
        /// The reason for the revocation, as the device is told.
        reason: String,
    },
}

impl Decision {
    fn status_byte(&self) -> u8 {
        match self {
            Self::Pending => 0,
            Self::Approved { .. } => 1,
            Self::Denied { .. } => 2,
            Self::Revoked { .. } => 3,
        }
    }
}

impl fmt::Debug for Decision {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pending => formatter.write_str("Pending"),
            Self::Approved { certificate, .. } => formatter
                .debug_struct("Approved")
                .field("certificate", certificate)
                .finish_non_exhaustive(),
            Self::Denied { reason } => formatter.debug_tuple("Denied").field(reason).finish(),
            Self::Revoked { reason } => formatter.debug_tuple("Revoked").field(reason).finish(),
        }
    }
}

/// The answer to a request.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct EnrollmentResponse {
    /// What was decided.
    pub decision: Decision,
    /// The time of the decision, in milliseconds since 1970. Published services repeat the
    /// request's time when they refuse.
    pub timestamp_ms: u64,
}

impl EnrollmentResponse {
    /// Returns a refusal.
    #[must_use]
    pub fn denied(reason: impl Into<String>, timestamp_ms: u64) -> Self {
        Self { decision: Decision::Denied { reason: reason.into() }, timestamp_ms }
    }

    /// Returns the wire form. An approval may contain the formation's secret.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        // Enough for the longest: see `EnrollmentRequest::signed_bytes`.
        let mut encoded = Zeroizing::new(Vec::with_capacity(RESPONSE_BYTES_MAX));
        encoded.push(self.decision.status_byte());
        match &self.decision {
            Decision::Pending => encoded.extend_from_slice(&[0; 4]),
            Decision::Denied { reason } | Decision::Revoked { reason } => {
                put_long(&mut encoded, cut(reason).as_bytes());
                encoded.extend_from_slice(&[0; 2]);
            }
            Decision::Approved { certificate, formation_secret } => {
                encoded.extend_from_slice(&[0, 0, 1]);
                put_long(&mut encoded, &certificate.encode());
                encoded.push(formation_secret.is_some().into());
                if let Some(secret) = formation_secret {
                    put_long(&mut encoded, secret.as_slice());
                }
            }
        }
        encoded.extend_from_slice(&self.timestamp_ms.to_le_bytes());
        encoded
    }

    /// Reads what travelled. The certificate is not verified. Bytes after the response are ignored, and
    /// so are a reason for approval and a certificate with a refusal.
    ///
    /// # Errors
    /// The input is not a response: the request may have been decided all the same; ask again.
    pub fn decode(input: &[u8]) -> Result<Self, EnrollmentError> {
        let mut reader = reader(input)?;
        let status_byte = reader.u8("status")?;
        let reason = str::from_utf8(read_long(&mut reader, "reason")?)
            .map_err(|_| EnrollmentError::NotUtf8 { field: "reason" })?;
        let certificate = read_optional(&mut reader, "certificate")?;
        let secret = read_optional(&mut reader, "formation secret")?;
        let timestamp_ms = reader.u64_le("time")?;
        let decision = match status_byte {
            0 => Decision::Pending,
            1 => approved(certificate, secret)?,
            2 => Decision::Denied { reason: cut(reason).to_owned() },
            3 => Decision::Revoked { reason: cut(reason).to_owned() },
            byte => return Err(EnrollmentError::UnknownStatus { byte }),
        };
        Ok(Self { decision, timestamp_ms })
    }
}

fn approved(
    certificate: Option<&[u8]>,
    secret: Option<&[u8]>,
) -> Result<Decision, EnrollmentError> {
    let certificate = certificate.ok_or(EnrollmentError::NoCertificate)?;
    let certificate = MeshCertificate::decode(certificate).map_err(EnrollmentError::Certificate)?;
    let formation_secret = match secret {
        None => None,
        Some(secret) => Some(Zeroizing::new(
            secret.try_into().map_err(|_| EnrollmentError::NotASecret { bytes: secret.len() })?,
        )),
    };
    Ok(Decision::Approved { certificate: Box::new(certificate), formation_secret })
}

/// Begins to read a message of a length that is allowed.
fn reader(input: &[u8]) -> Result<Reader<'_>, EnrollmentError> {
    if input.len() > MESSAGE_BYTES_MAX {
        return Err(EnrollmentError::TooLong { bytes: input.len() });
    }
    Ok(Reader::new(input))
}

fn read_id(reader: &mut Reader<'_>, field: &'static str) -> Result<String, EnrollmentError> {
    let bytes = usize::from(reader.u8(field)?);
    let id = str::from_utf8(reader.take(bytes, field)?);
    Ok(id.map_err(|_| EnrollmentError::NotUtf8 { field })?.to_owned())
}

fn read_long<'a>(reader: &mut Reader<'a>, field: &'static str) -> Result<&'a [u8], Missing> {
    let bytes = usize::from(reader.u16_le(field)?);
    reader.take(bytes, field)
}

/// Reads what follows a byte that is not 0; after a 0 there is not even a length.
fn read_optional<'a>(
    reader: &mut Reader<'a>,
    field: &'static str,
) -> Result<Option<&'a [u8]>, Missing> {
    match reader.u8(field)? {
        0 => Ok(None),
        _ => read_long(reader, field).map(Some),
    }
}

/// Appends bytes after their length.
fn put_long(output: &mut Vec<u8>, value: &[u8]) {
    let bytes = u16::try_from(value.len())
        .expect("tokens, reasons, certificates and secrets are limited below 65536 bytes");
    output.extend_from_slice(&bytes.to_le_bytes());
    output.extend_from_slice(value);
}

fn cut(reason: &str) -> &str {
    reason.split_at(reason.floor_char_boundary(REASON_BYTES_MAX)).0
}

fn check_length(bytes: usize, max: usize, field: &'static str) -> Result<(), EnrollmentError> {
    if bytes > max {
        return Err(EnrollmentError::FieldTooLong { field, bytes, max });
    }
    Ok(())
}
