//! `AWS_CA_BUNDLE`, with which AWS's own tools trust the CA of a private region or a compatible server.

use std::path::Path;

use peat_gateway_host::environment::{Environment, Process};
use peat_gateway_host::pem::{self, FileError, ParseError};
use peat_gateway_host::saved_text::{trim, unquoted};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;

use crate::trust;

/// Why `AWS_CA_BUNDLE` can't be used. The message includes the cause.
#[derive(Debug, thiserror::Error)]
pub enum AwsBundleError {
    /// The file can't be read.
    #[error("could not read AWS_CA_BUNDLE: {0}")]
    Unreadable(FileError),
    /// The file has no certificate, or a corrupt one.
    #[error("could not read AWS_CA_BUNDLE: {0}")]
    Invalid(ParseError),
}

/// Returns the certificates in `AWS_CA_BUNDLE` that can be used as CAs; none if it isn't set.
///
/// # Errors
/// The file can't be read, or isn't PEM.
pub fn aws_ca_bundle() -> Result<Vec<CertificateDer<'static>>, AwsBundleError> {
    let variables = Process.variables();
    let path = variables.get("AWS_CA_BUNDLE").map(|text| unquoted(trim(text)));
    let Some(path) = path.filter(|path| !path.is_empty()) else { return Ok(Vec::new()) };
    let text = pem::read_file(Path::new(path)).map_err(AwsBundleError::Unreadable)?;
    let mut bundle = pem::parse_certificates(&text).map_err(AwsBundleError::Invalid)?;
    bundle.retain(|one| RootCertStore::empty().add(one.clone()).is_ok());
    Ok(bundle)
}

/// Returns the CAs for an S3 client; `None` for the system trust store alone. The bundle adds to that store, because a
/// node may have the variable for the sake of one of several servers.
///
/// # Errors
/// Same as [`aws_ca_bundle`].
pub fn aws_authorities() -> Result<Option<Vec<CertificateDer<'static>>>, AwsBundleError> {
    let bundle = aws_ca_bundle()?;
    Ok((!bundle.is_empty()).then(|| [bundle, trust::system_certificates()].concat()))
}
