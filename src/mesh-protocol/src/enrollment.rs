//! The enrollment request and response, with which a device is admitted to a mesh.
//!
//! ```text
//!   device                                              enrollment server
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

use peat_gateway_crypto::ed25519::KeyPair;
use zeroize::Zeroizing;

use crate::certificate::{self, CertificateError, ID_BYTES_MAX, MeshCertificate, Tier};
use crate::reader::{Missing, Reader};

/// The ALPN protocol of enrollment connections.
pub const ENROLL_ALPN: &[u8] = b"peat/enroll/1";
/// Maximum size of a request or response in bytes, excluding the length prefix.
pub const MESSAGE_BYTES_MAX: usize = 65_536;
/// Size of each message's length prefix in bytes.
pub const LENGTH_BYTES: usize = 4;
/// Maximum length of a request's token in bytes, chosen so that it fits alongside the longest IDs.
pub const TOKEN_BYTES_MAX: usize = MESSAGE_BYTES_MAX - REQUEST_FIXED_BYTES - 2 * ID_BYTES_MAX;
/// Maximum length of a rejection reason in bytes. A longer one is truncated on both send and receive.
pub const REASON_BYTES_MAX: usize = 1024;

/// Size of an encoded request in bytes, excluding its IDs and token.
const REQUEST_FIXED_BYTES: usize = 109;
/// Capacity for any response: 18 fixed bytes and a secret, plus either a reason or a certificate of at most
/// 658 bytes.
const RESPONSE_BYTES_MAX: usize = 64 + REASON_BYTES_MAX;

/// A message could not be built, decoded or verified.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum EnrollmentError {
    /// A field is too long for the wire format.
    #[error(
        "failed to build enrollment message: the {field} has {bytes} bytes; the limit is {max}"
    )]
    FieldTooLong {
        /// The name of the field that is too long.
        field: &'static str,
        /// The length of the rejected field.
        bytes: usize,
        /// The maximum length.
        max: usize,
    },
    /// The message exceeds the size limit.
    #[error(
        "failed to decode enrollment message: it has {bytes} bytes; the limit is {MESSAGE_BYTES_MAX}"
    )]
    TooLong {
        /// The length of the rejected message.
        bytes: usize,
    },
    /// The message is truncated.
    #[error("failed to decode enrollment message: truncated {field}")]
    Truncated {
        /// The name of the truncated field.
        field: &'static str,
    },
    /// A text field is not UTF-8.
    #[error("failed to decode enrollment message: the {field} is not UTF-8")]
    NotUtf8 {
        /// The name of the field with the invalid text.
        field: &'static str,
    },
    /// The tier byte is unknown.
    #[error("failed to decode enrollment request: unknown tier {byte}")]
    UnknownTier {
        /// The unrecognized value.
        byte: u8,
    },
    /// The status byte is unknown.
    #[error("failed to decode enrollment response: unknown status {byte}")]
    UnknownStatus {
        /// The unrecognized value.
        byte: u8,
    },
    /// The response is an approval but has no certificate.
    #[error("failed to decode enrollment response: approval without a certificate; enroll again")]
    NoCertificate,
    /// The response's certificate is malformed.
    #[error("failed to decode enrollment response")]
    Certificate(#[source] CertificateError),
    /// The response's formation secret has the wrong length.
    #[error("failed to decode enrollment response: the formation secret has {bytes} bytes, not 32")]
    NotASecret {
        /// The actual length of the field.
        bytes: usize,
    },
    /// The signature doesn't match the request and its subject key.
    #[error(
        "failed to verify enrollment request: the signature doesn't match the subject key; the sender \
         may not have the private key"
    )]
    BadSignature,
}

impl From<Missing> for EnrollmentError {
    fn from(missing: Missing) -> Self {
        Self::Truncated { field: missing.0 }
    }
}

/// The unsigned content of an enrollment request.
#[derive(Clone, Eq, PartialEq)]
pub struct Application {
    /// The mesh that the device wants to join; at most [`ID_BYTES_MAX`] bytes.
    pub mesh_id: String,
    /// The name that the device wants; at most [`ID_BYTES_MAX`] bytes.
    pub node_id: String,
    /// The requested tier. The server may grant a different one.
    pub requested_tier: Tier,
    /// The token that authorizes the enrollment: opaque bytes, at most [`TOKEN_BYTES_MAX`]. Secret.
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
    /// An ID or the token is longer than the protocol allows.
    pub fn sign(application: Application, subject: &KeyPair) -> Result<Self, EnrollmentError> {
        check_length(application.mesh_id.len(), ID_BYTES_MAX, "mesh id")?;
        check_length(application.node_id.len(), ID_BYTES_MAX, "node id")?;
        check_length(application.token.len(), TOKEN_BYTES_MAX, "token")?;
        let subject_key = subject.public_key();
        let mut request = Self { application, subject_key, signature: [0; 64] };
        request.signature = subject.sign(&request.signed_bytes());
        Ok(request)
    }

    /// Returns the request's content.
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
    /// The signature doesn't verify. Reject the request.
    pub fn verify(&self) -> Result<(), EnrollmentError> {
        certificate::verify(&self.subject_key, &self.signed_bytes(), &self.signature)
            .ok_or(EnrollmentError::BadSignature)
    }

    /// Returns the wire form. Secret, because it contains the token.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        let mut encoded = self.signed_bytes();
        encoded.extend_from_slice(&self.signature);
        encoded
    }

    /// Decodes a request without verifying its signature. Trailing bytes are ignored.
    ///
    /// # Errors
    /// The input is not a valid request. Reject it.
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

/// The decision on an enrollment request.
#[derive(Clone, Eq, PartialEq)]
pub enum Decision {
    /// An operator still has to decide. Retry later.
    Pending,
    /// The device is admitted.
    Approved {
        /// The certificate issued for the device's key.
        certificate: Box<MeshCertificate>,
        /// The secret that all members share, if the mesh distributes it on enrollment.
        formation_secret: Option<Zeroizing<[u8; 32]>>,
    },
    /// The device is not admitted.
    Denied {
        /// The reason for the denial, which is sent to the device.
        reason: String,
    },
    /// The device was admitted earlier but has been revoked.
    Revoked {
        /// The reason for the revocation, which is sent to the device.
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

/// The response to an enrollment request.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct EnrollmentResponse {
    /// The server's decision.
    pub decision: Decision,
    /// The time of the decision, in Unix ms. Released peat-mesh servers echo the request's time in a denial.
    pub timestamp_ms: u64,
}

impl EnrollmentResponse {
    /// Returns a denial.
    #[must_use]
    pub fn denied(reason: impl Into<String>, timestamp_ms: u64) -> Self {
        Self { decision: Decision::Denied { reason: reason.into() }, timestamp_ms }
    }

    /// Returns the wire form. An approval may contain the formation's secret.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        self.encode_with("")
    }

    fn encode_with(&self, pending_reason: &str) -> Zeroizing<Vec<u8>> {
        // Reserves the maximum size; see `EnrollmentRequest::signed_bytes` for why.
        let mut encoded = Zeroizing::new(Vec::with_capacity(RESPONSE_BYTES_MAX));
        encoded.push(self.decision.status_byte());
        match &self.decision {
            Decision::Pending => {
                put_long(&mut encoded, truncate_reason(pending_reason).as_bytes());
                encoded.extend_from_slice(&[0; 2]);
            }
            Decision::Denied { reason } | Decision::Revoked { reason } => {
                put_long(&mut encoded, truncate_reason(reason).as_bytes());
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

    /// Decodes the wire form without verifying the certificate. Trailing bytes are ignored, as are a reason in
    /// an approval and a certificate in a denial.
    ///
    /// # Errors
    /// The input is not a valid response. The server may still have decided the request, so retry.
    pub fn decode(input: &[u8]) -> Result<Self, EnrollmentError> {
        ExplainedResponse::decode(input).map(|explained| explained.response)
    }
}

/// A response, with the reason why it is pending.
///
/// The wire form has a reason for every status. Released peat-mesh versions ignore that of a pending response.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct ExplainedResponse {
    /// The response.
    pub response: EnrollmentResponse,
    /// What prevents a decision, such as an exhausted quota. `None` if the response isn't pending, if it waits for
    /// an approval, or if the server sends no reasons.
    pub pending_reason: Option<String>,
}

impl From<EnrollmentResponse> for ExplainedResponse {
    fn from(response: EnrollmentResponse) -> Self {
        Self { response, pending_reason: None }
    }
}

impl ExplainedResponse {
    /// Returns a response that tells the device to retry, and why.
    #[must_use]
    pub fn pending(reason: impl Into<String>, timestamp_ms: u64) -> Self {
        let response = EnrollmentResponse { decision: Decision::Pending, timestamp_ms };
        Self { response, pending_reason: Some(reason.into()) }
    }

    pub(crate) fn encode(&self) -> Zeroizing<Vec<u8>> {
        self.response.encode_with(self.pending_reason.as_deref().unwrap_or_default())
    }

    pub(crate) fn decode(input: &[u8]) -> Result<Self, EnrollmentError> {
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
            2 => Decision::Denied { reason: truncate_reason(reason).to_owned() },
            3 => Decision::Revoked { reason: truncate_reason(reason).to_owned() },
            byte => return Err(EnrollmentError::UnknownStatus { byte }),
        };
        let pending_reason = (decision == Decision::Pending && !reason.is_empty())
            .then(|| truncate_reason(reason).to_owned());
        Ok(Self { response: EnrollmentResponse { decision, timestamp_ms }, pending_reason })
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

/// Returns a reader for a message, after checking its length.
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

/// Reads a presence byte and, unless it is 0, a length-prefixed field.
fn read_optional<'a>(
    reader: &mut Reader<'a>,
    field: &'static str,
) -> Result<Option<&'a [u8]>, Missing> {
    match reader.u8(field)? {
        0 => Ok(None),
        _ => read_long(reader, field).map(Some),
    }
}

/// Appends length-prefixed bytes.
fn put_long(output: &mut Vec<u8>, value: &[u8]) {
    let bytes = u16::try_from(value.len())
        .expect("tokens, reasons, certificates and secrets are limited below 65536 bytes");
    output.extend_from_slice(&bytes.to_le_bytes());
    output.extend_from_slice(value);
}

fn truncate_reason(reason: &str) -> &str {
    reason.split_at(reason.floor_char_boundary(REASON_BYTES_MAX)).0
}

fn check_length(bytes: usize, max: usize, field: &'static str) -> Result<(), EnrollmentError> {
    if bytes > max {
        return Err(EnrollmentError::FieldTooLong { field, bytes, max });
    }
    Ok(())
}
