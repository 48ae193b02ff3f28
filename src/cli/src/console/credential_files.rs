//! Reads credentials from user-saved files, tolerating common encodings.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_client::Error;
use peat_gateway_host::{pem, saved_text};
use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

use super::{Exit, Failure};

/// Maximum file size. The API would reject the content of a larger file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Returns the trimmed text of a file, or of standard input for `-`.
pub fn text(path: &Path) -> Result<Zeroizing<String>, Failure> {
    let read = || {
        let source: Box<dyn Read> = if path == Path::new("-") {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(path)?)
        };
        let mut bytes = Zeroizing::new(Vec::new());
        if source.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
            return Err(io::Error::other(format!("it is larger than {FILE_BYTES_MAX} bytes")));
        }
        saved_text::decode(&bytes).map(Zeroizing::new)
    };
    let text = read().map_err(|error| unusable(path, error))?;
    Ok(Zeroizing::new(saved_text::trim(&text).to_owned()))
}

/// Returns a SAML assertion in base64. The file may contain base64 or XML.
pub fn assertion(path: &Path) -> Result<String, Failure> {
    let text = text(path)?;
    Ok(if text.starts_with('<') { STANDARD.encode(&text) } else { text.to_string() })
}

/// Returns only the certificates in a PEM file, so that a private key in the same file never leaves the machine.
pub fn certificates(path: &Path) -> Result<String, Failure> {
    let chain =
        pem::parse_certificates(text(path)?.as_bytes()).map_err(|why| unusable(path, why))?;
    let encoded = chain.iter().map(|der| STANDARD.encode(der));
    Ok(encoded
        .map(|body| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n"))
        .collect())
}

/// Returns the failure for a file whose content can't be used.
pub fn unusable(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Usage, format!("could not use {}: {why}", path.display()))
}

/// Reads a CA bundle.
pub fn read_ca_bundle(file: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let found = pem::read_file(file).map_err(|error| error.to_string()).and_then(|pem| {
        pem::parse_certificates(&pem).map_err(|why| format!("{}: {why}", file.display()))
    });
    found.map_err(|why| Error::Usage(format!("could not use the CA bundle {why}")))
}
