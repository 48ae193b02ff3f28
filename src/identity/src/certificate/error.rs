//! Why a certificate is invalid, regardless of its revocation status.

use x509_cert::der;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::name::Name;

/// Why a certificate or its chain is invalid. The message includes the cause.
#[derive(Debug, thiserror::Error)]
pub(super) enum CertificateError {
    // Encoding
    #[error("it isn't X.509: {0}")]
    NotX509(der::Error),
    #[error("the certificate of {subject} isn't a valid version 3 certificate")]
    NotVersion3 { subject: Name },
    #[error("the certificate of {subject} has a malformed extension {id}")]
    MalformedExtension { subject: Name, id: ObjectIdentifier },
    #[error("the certificate of {subject} has the extension {id} twice")]
    DuplicateExtension { subject: Name, id: ObjectIdentifier },
    #[error("the certificate of {subject} has the unsupported critical extension {id}")]
    UnsupportedExtension { subject: Name, id: ObjectIdentifier },
    #[error("{subject} has an invalid email address")]
    InvalidEmailAddress { subject: Name },

    // Path building
    #[error("a chain must have 1 to {length_max} certificates")]
    ChainLength { length_max: usize },
    #[error("it is a CA certificate: put the leaf certificate first")]
    LeafIsCa,
    #[error("its chain has too many possible paths: remove unneeded intermediates")]
    TooManyPaths,
    #[error(
        "no trusted CA issued it; if an intermediate CA did, send that certificate too or add it to intermediates_pem"
    )]
    Untrusted,

    // Validity periods
    #[error("the certificate of {subject} has expired")]
    Expired { subject: Name },
    #[error("the certificate of {subject} isn't valid yet: check the clocks")]
    NotYetValid { subject: Name },
    #[error("its CA certificate has expired or isn't valid yet")]
    AuthorityNotCurrent,

    // Restrictions on issuers
    #[error("its issuer {issuer} isn't a CA")]
    IssuerNotCa { issuer: Name },
    #[error("the key usage of {authority} doesn't allow certificate signing")]
    AuthorityKeyUsage { authority: Name },
    #[error("an issuer's key usage doesn't allow certificate signing")]
    IssuerKeyUsage,
    #[error("{issuer} lacks the client authentication purpose (extended key usage)")]
    IssuerLacksClientAuth { issuer: Name },
    #[error("its chain is longer than {issuer} permits")]
    PathTooLong { issuer: Name },
    #[error("a name of {subject} is outside the name constraints of {authority}")]
    NameNotPermitted { subject: Name, authority: Name },

    // Policies
    #[error("it wasn't issued under a policy listed in the provider's settings")]
    UnlistedPolicy,
    #[error("a CA in its chain requires a policy that is valid for the whole chain")]
    NoExplicitPolicy,
    #[error("a CA in its chain maps anyPolicy, which isn't allowed")]
    MapsAnyPolicy,
    #[error("its chain has more than {count_max} policies or policy mappings")]
    TooManyPolicies { count_max: usize },

    // Requirements for the holder's certificate
    #[error("its key usage doesn't allow signatures: use the authentication certificate")]
    KeyUsage,
    #[error("it lacks the client authentication purpose (extended key usage)")]
    LacksClientAuth,
    #[error("it lacks the purpose (extended key usage) {0}")]
    LacksPurpose(ObjectIdentifier),
    #[error(
        "it has no {field} to identify its holder: use another certificate, or change name_from"
    )]
    NoHolderName { field: &'static str },
}

/// A text has no PEM section with this label, or a malformed one.
#[derive(Debug, thiserror::Error)]
#[error("expected PEM from -----BEGIN {label}----- to -----END {label}-----")]
pub(super) struct PemError {
    pub(super) label: &'static str,
}
