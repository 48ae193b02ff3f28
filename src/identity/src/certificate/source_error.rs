//! Why a revocation source provided no status.

use std::sync::Arc;

use reqwest::StatusCode;
use x509_cert::der;
use x509_ocsp::OcspResponseStatus;

use super::crl_error::{CrlError, FUTURE_DATED};
use crate::failure::{Cause, Failure};

/// Why a revocation source provided no status. The message includes the cause.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum SourceError {
    // All sources
    #[error(transparent)]
    Request(#[from] Failure),
    #[error("the server returned {0}{hint}", hint = redirect_hint(*.0))]
    HttpStatus(StatusCode),
    #[error("it is out of date")]
    OutOfDate,

    // OCSP responders
    #[error("failed to encode the OCSP request: {0}")]
    UnencodableRequest(der::Error),
    #[error("the responder returned {0:?}")]
    ResponderStatus(OcspResponseStatus),
    #[error("the response isn't valid OCSP ({0})")]
    NotOcsp(der::Error),
    #[error(
        "the response is signed neither by the issuer nor by a responder that the issuer authorized \
         or that has a valid certificate in ocsp_responders_pem"
    )]
    UntrustedResponder,
    #[error("the response is for another certificate")]
    OtherCertificate,
    #[error("it doesn't know this certificate")]
    UnknownCertificate,
    #[error("{FUTURE_DATED}")]
    FutureDated,

    // CRLs
    #[error("the CRL is still being downloaded ({bytes} bytes so far); try again")]
    Downloading { bytes: u64 },
    #[error("the download was interrupted after {bytes} bytes")]
    Interrupted { bytes: u64 },
    #[error("the download took more than {hours} hours")]
    TooSlow { hours: u64 },
    #[error(transparent)]
    Crl(Arc<CrlError>),
    /// A download failed with an outage, but an earlier one showed that the server's CRL is unusable.
    #[error(transparent)]
    StillUnusable(Box<Self>),
    /// An inline or imported CRL is out of date. It can't be refreshed, so this counts as an outage of its source.
    #[error("it is out of date")]
    StoredOutOfDate,
    /// A URL that should have a CRL for the certificate has none.
    #[error("it doesn't cover this certificate")]
    NotCovered,
    /// A CRL that the certificate doesn't name covers only other certificates.
    #[error("it doesn't cover this certificate")]
    OtherScope,
}

impl SourceError {
    /// Whether the source is down. Otherwise it has a status that the gateway can't read, which `best_effort` must
    /// not ignore.
    pub(super) fn is_outage(&self) -> bool {
        match self {
            Self::Request(failure) => failure.cause != Cause::Misconfigured,
            Self::HttpStatus(status) => {
                status.is_server_error() || *status == StatusCode::REQUEST_TIMEOUT
            }
            Self::ResponderStatus(status) => {
                matches!(status, OcspResponseStatus::InternalError | OcspResponseStatus::TryLater)
            }
            Self::StoredOutOfDate | Self::OtherScope => true,
            Self::OutOfDate
            | Self::UnencodableRequest(_)
            | Self::NotOcsp(_)
            | Self::UntrustedResponder
            | Self::OtherCertificate
            | Self::UnknownCertificate
            | Self::FutureDated
            | Self::Downloading { .. }
            | Self::Interrupted { .. }
            | Self::TooSlow { .. }
            | Self::Crl(_)
            | Self::StillUnusable(_)
            | Self::NotCovered => false,
        }
    }

    /// Returns the error to keep for a URL whose previous download failed too. An outage must not hide that the
    /// server's CRL is unusable.
    pub(super) fn after(self, previous: &Self) -> Self {
        if self.is_outage() && !previous.is_outage() {
            Self::StillUnusable(Box::new(self))
        } else {
            self
        }
    }
}

impl From<CrlError> for SourceError {
    fn from(error: CrlError) -> Self {
        Self::Crl(Arc::new(error))
    }
}

fn redirect_hint(status: StatusCode) -> &'static str {
    if status.is_redirection() { "; redirects aren't followed" } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outages_never_hide_an_unusable_crl() {
        let outage = SourceError::HttpStatus(StatusCode::BAD_GATEWAY);
        assert!(outage.clone().after(&outage).is_outage());

        let mut last = SourceError::from(CrlError::InvalidSignature);
        for _ in 0..3 {
            last = outage.clone().after(&last);
            assert!(!last.is_outage());
            assert_eq!(last.to_string(), "the server returned 502 Bad Gateway");
        }
    }
}
