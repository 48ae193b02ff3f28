//! Why a CRL can't be used.

use std::io;

use tokio::task::JoinError;
use x509_cert::der::oid::ObjectIdentifier;

use super::error::CertificateError;

pub(super) const FUTURE_DATED: &str = "it is dated in the future: check the clocks";
const UNKNOWN_SIGNER: &str = "the CRL isn't signed by a CA in authorities_pem or intermediates_pem";

/// Why a CRL or its index can't be used. The message includes the cause.
#[derive(Debug, thiserror::Error)]
pub(super) enum CrlError {
    // Encoding
    /// The input or the index can't be read or decoded.
    #[error(transparent)]
    Unreadable(io::Error),
    #[error("it isn't a well-formed CRL")]
    Malformed,
    #[error("it is truncated")]
    Truncated,
    #[error("it is a certificate, not a CRL")]
    IsCertificate,

    // Limits
    #[error("it has {bytes} bytes, and the limit is {bytes_max}")]
    TooLarge { bytes: u64, bytes_max: u64 },
    #[error("a CRL signed with Ed25519 may have at most {} MiB", bytes_max >> 20)]
    TooLargeForEd25519 { bytes_max: u64 },
    #[error("it has more than {count_max} CRLs")]
    TooMany { count_max: usize },

    // Unsupported features
    #[error(
        "its signature algorithm isn't supported: expected RSA or ECDSA with SHA-2, or Ed25519"
    )]
    UnsupportedAlgorithm,
    #[error("the CRL has the unsupported extension {0}: use a complete CRL")]
    UnsupportedExtension(ObjectIdentifier),
    #[error(
        "an entry of the CRL has an unsupported critical extension: use OCSP, or a CRL without it"
    )]
    UnsupportedEntryExtension,
    #[error("the CRL is indirect or malformed: use the issuer's own CRL")]
    UnsupportedScope,

    // Trust
    #[error("{UNKNOWN_SIGNER}; its issuer is {issuer:?}")]
    UnknownIssuer { issuer: String },
    #[error("{UNKNOWN_SIGNER}")]
    InvalidSignature,
    #[error("{FUTURE_DATED}")]
    FutureDated,

    // Failures of this node, which say nothing about the CRL
    #[error("failed to store it: {0}")]
    NotStored(io::Error),
    /// A field in the header of an index isn't hex.
    #[error(transparent)]
    IndexHeader(hex::FromHexError),
    /// The header of an index has an invalid certificate.
    #[error(transparent)]
    IndexIssuer(CertificateError),
    /// The task that parsed the CRL panicked or was canceled.
    #[error(transparent)]
    Task(JoinError),
}
