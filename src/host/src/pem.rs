//! Reads certificates and keys from PEM files for the peer listener, the gateway's HTTP API and its clients.
//!
//! ```text
//!   file ──► text ──► each marker and each body on a line of its own ──► rustls
//! ```
//!
//! Files pass through variables, charts and editors, which join lines, indent them, or turn line breaks into
//! `\n`. The content between a section's markers is still unambiguous.
//!
//! A [`ParseError`] is worded for an operator, and the caller adds the file name. It reveals nothing from a
//! file except the names of its sections.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fmt, io};

use peat_gateway_crypto::tls;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use thiserror::Error;
use zeroize::Zeroizing;

use crate::saved_text::is_invisible;

/// Maximum size of a certificate file in bytes. Larger files are rejected. A CA bundle is a few KiB.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// What surrounds a marker, such as `BEGIN CERTIFICATE`.
const DASHES: &str = "-----";
/// The start of the encoded identifier of each of PKCS #7's content types.
const PKCS7_OID: &[u8] = &[0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07];
/// A container's content type starts within this many bytes.
const CONTAINER_HEADER_BYTES: usize = 16;
/// Section names that may appear in errors. Any other name might be part of a corrupt key.
const KNOWN_SECTIONS: &[&str] = &[
    "CERTIFICATE",
    "CERTIFICATE REQUEST",
    "EC PARAMETERS",
    "EC PRIVATE KEY",
    "OPENSSH PRIVATE KEY",
    "PRIVATE KEY",
    "PUBLIC KEY",
    "RSA PRIVATE KEY",
    "TRUSTED CERTIFICATE",
    "X509 CRL",
];

/// A certificate or key file can't be read.
#[derive(Debug, Error)]
pub enum FileError {
    /// The operating system reported an error.
    #[error("{}: {error}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// The file is too large for a PEM file.
    #[error(
        "{}: {bytes} bytes exceeds the limit of {FILE_BYTES_MAX} for a certificate file",
        path.display()
    )]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// The file's size.
        bytes: u64,
    },
}

/// The content of a certificate or key file is unusable.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum ParseError {
    /// The file has no certificate section.
    #[error("this file contains no certificate in PEM form{0}")]
    NoCertificate(OtherContent),
    /// The file has no private key section.
    #[error("this file contains no private key in PEM form{0}")]
    NoPrivateKey(OtherContent),
    /// The private key requires a passphrase.
    #[error(
        "the private key is encrypted with a passphrase, which is not supported; remove the passphrase: \
         openssl pkey -in OLD -out NEW"
    )]
    EncryptedKey,
    /// A section's body is empty or isn't base64.
    #[error("a PEM section in this file is corrupt: invalid base64")]
    InvalidBase64,
    /// A section has no end marker.
    #[error("a PEM section in this file has no end marker: the file is truncated")]
    Truncated,
    /// The bytes are not an X.509 certificate.
    #[error("the certificate can't be read, because it isn't valid X.509{0}")]
    InvalidCertificate(OtherContent),
}

impl ParseError {
    /// Describes bytes that the X.509 parser has rejected. Its own message names only ASN.1 tags.
    pub fn invalid_certificate(der: &[u8]) -> Self {
        Self::InvalidCertificate(OtherContent::container(der).unwrap_or(OtherContent::Unknown))
    }
}

/// What a file contains instead of the expected section. Displays as the suffix of a [`ParseError`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OtherContent {
    /// Sections with these names.
    Sections(Vec<&'static str>),
    /// A binary (DER) certificate or key.
    Der,
    /// A chain in a PKCS #7 container, as Windows CAs write it.
    Pkcs7,
    /// A certificate and its key in a PKCS #12 container.
    Pkcs12,
    /// Nothing recognizable.
    Unknown,
}

impl OtherContent {
    fn new(text: &str, file: &[u8]) -> Self {
        let is_present = |name: &&str| text.contains(&format!("BEGIN {name}{DASHES}"));
        let names = Vec::from_iter(KNOWN_SECTIONS.iter().copied().filter(is_present));
        if !names.is_empty() {
            Self::Sections(names)
        } else if text.contains("BEGIN PKCS7") {
            Self::Pkcs7
        } else if let Some(container) = Self::container(file) {
            container
        } else if file.starts_with(&[0x30, 0x82]) {
            // Every DER-encoded certificate and key starts with these bytes.
            Self::Der
        } else {
            Self::Unknown
        }
    }

    /// Recognizes a container by the content type in its header (RFC 2315, section 14; RFC 7292, section 4).
    pub fn container(der: &[u8]) -> Option<Self> {
        let mut header = der.windows(PKCS7_OID.len() + 1).take(CONTAINER_HEADER_BYTES);
        match header.find_map(|bytes| bytes.strip_prefix(PKCS7_OID))? {
            [1] => Some(Self::Pkcs12),
            [2] => Some(Self::Pkcs7),
            _ => None,
        }
    }
}

impl fmt::Display for OtherContent {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sections(names) => write!(formatter, ", only {}", names.join(", ")),
            Self::Der => {
                formatter.write_str("; it is in binary form (DER), convert it with openssl")
            }
            Self::Pkcs7 => formatter.write_str(
                "; it is PKCS #7, convert it: openssl pkcs7 -print_certs -in OLD -out NEW, with -inform DER if it is binary",
            ),
            Self::Pkcs12 => formatter
                .write_str("; it is PKCS #12, convert it: openssl pkcs12 -nodes -in OLD -out NEW"),
            Self::Unknown => Ok(()),
        }
    }
}

/// Reads a certificate or key file. Blocks on disk I/O.
///
/// # Errors
/// The file can't be read, or is too large for a PEM file. The message names the file.
pub fn read_file(path: &Path) -> Result<Vec<u8>, FileError> {
    let failed = |error| FileError::Io { path: path.to_owned(), error };
    let length = std::fs::metadata(path).map_err(failed)?.len();
    if length > FILE_BYTES_MAX {
        return Err(FileError::TooLarge { path: path.to_owned(), bytes: length });
    }
    crate::limited_read::file(path, FILE_BYTES_MAX).map_err(failed)
}

/// Returns the certificates in a PEM file. The result is never empty.
///
/// # Errors
/// The file contains no certificate, or a section is corrupt.
pub fn parse_certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, ParseError> {
    let text = normalize(pem)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let found = found.map_err(|_| ParseError::InvalidBase64)?;
    if found.is_empty() {
        return Err(ParseError::NoCertificate(OtherContent::new(&text, pem)));
    }
    Ok(found)
}

/// Returns the first private key of a PEM file.
///
/// # Errors
/// The file contains no private key, or the key is corrupt or requires a passphrase. The message reveals
/// nothing about the key.
pub fn parse_private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, ParseError> {
    let text = normalize(pem)?;
    match PrivateKeyDer::pem_slice_iter(text.as_bytes()).next() {
        Some(Ok(key)) => Ok(key),
        _ if text.contains("BEGIN ENCRYPTED") || text.contains("Proc-Type") => {
            Err(ParseError::EncryptedKey)
        }
        Some(Err(_)) => Err(ParseError::InvalidBase64),
        None => Err(ParseError::NoPrivateKey(OtherContent::new(&text, pem))),
    }
}

/// Returns the chain with the certificate that matches `key` first, as TLS requires. Some CAs write the
/// chain in reverse order. A chain without that certificate is returned unchanged.
pub fn leaf_first(
    mut chain: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'_>,
) -> Vec<CertificateDer<'static>> {
    let Ok(signer) = tls::signing_key(key) else { return chain };
    let Some(public) = signer.public_key() else { return chain };
    let owner = chain.iter().position(|certificate| {
        x509_parser::parse_x509_certificate(certificate)
            .is_ok_and(|(_, parsed)| parsed.public_key().raw == public.as_ref())
    });
    if let Some(owner) = owner {
        let owner = chain.remove(owner);
        chain.insert(0, owner);
    }
    chain
}

/// Returns a file's sections as rustls expects them: without indentation, quotes or the text between them.
fn normalize(pem: &[u8]) -> Result<Zeroizing<String>, ParseError> {
    // The text between sections can be anything, in any encoding.
    let text = Zeroizing::new(encoding_rs::UTF_8.decode(pem).0.into_owned());
    let text = Zeroizing::new(text.replace("\\r", "\n").replace("\\n", "\n"));
    let mut sections = Zeroizing::new(String::new());
    for section in text.split("-----BEGIN ").skip(1) {
        let (section, _) = section.split_once("-----END ").ok_or(ParseError::Truncated)?;
        let (name, body) = section.split_once(DASHES).ok_or(ParseError::Truncated)?;
        let name = name.replace("X509 CERTIFICATE", "CERTIFICATE");
        sections.push_str(&format!("-----BEGIN {name}-----\n"));
        sections.extend(body.chars().filter(|c| !is_invisible(*c) && !"\"'\\".contains(*c)));
        if sections.ends_with('\n') {
            return Err(ParseError::InvalidBase64);
        }
        sections.push_str(&format!("\n-----END {name}-----\n"));
    }
    Ok(sections)
}

/// Returns a certificate's validity period.
///
/// # Errors
/// The bytes are not an X.509 certificate.
pub fn validity_period(certificate: &CertificateDer<'_>) -> Result<Range<SystemTime>, ParseError> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate)
        .map_err(|_| ParseError::invalid_certificate(certificate))?;
    let time = |at: x509_parser::time::ASN1Time| {
        SystemTime::UNIX_EPOCH + Duration::from_secs(u64::try_from(at.timestamp()).unwrap_or(0))
    };
    Ok(time(parsed.validity().not_before)..time(parsed.validity().not_after))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    /// A certificate and its key, in PEM form.
    fn pair() -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    /// Returns harmless variations of a PEM file, as editors and variables produce them.
    fn changed(pem: &str) -> Vec<String> {
        vec![
            pem.trim_end().to_owned(),
            format!("\u{feff}{pem}"),
            pem.replace('\n', "\r\n"),
            pem.replace('\n', "\\n"),
            pem.replace('\n', "\\r\\n"),
            format!("\"{}\"", pem.replace('\n', "\\n")),
            pem.replace('\n', " "),
            pem.replace('\n', "\n    "),
            format!("subject=/O=Beh\u{f6}rde\n{pem}"),
        ]
    }

    #[test]
    fn certificates_and_keys_survive_reformatting_by_variables_charts_and_editors() {
        let (certificate, key) = pair();
        let clean = parse_certificates(certificate.as_bytes()).unwrap();
        let clean_key = parse_private_key(key.as_bytes()).unwrap();
        for file in changed(&certificate) {
            assert_eq!(parse_certificates(file.as_bytes()).as_ref(), Ok(&clean), "{file}");
        }
        for file in changed(&key) {
            assert_eq!(parse_private_key(file.as_bytes()).as_ref(), Ok(&clean_key), "{file}");
        }
        let utf16: Vec<u8> =
            format!("\u{feff}{key}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(parse_private_key(&utf16).as_ref(), Ok(&clean_key));
    }

    #[test]
    fn certificates_concatenated_without_a_line_break_are_all_read() {
        let first = pair().0;
        let second = pair().0;
        for between in ["", "\u{feff}", "\r\n", " ", "\\n"] {
            let joined = format!("{}{between}{second}", first.trim_end());
            assert_eq!(parse_certificates(joined.as_bytes()).unwrap().len(), 2, "{between:?}");
        }
    }

    #[test]
    fn unusable_file_is_rejected_with_a_reason_that_leaks_no_content() {
        let (certificate, key) = pair();
        let secret = key.lines().nth(1).unwrap().to_owned();
        let encrypted = key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
        let old = "PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n";
        let old = key.replacen("PRIVATE KEY-----\n", old, 1);
        let cut: String = key.chars().take(key.len() - 30).collect();
        let unmarked = key.replacen("PRIVATE KEY-----", "PRIVATE KEY----", 1);
        let binary = parse_certificates(certificate.as_bytes()).unwrap()[0].to_vec();
        let cases: [(&[u8], &str); 8] = [
            (encrypted.as_bytes(), "passphrase"),
            (old.as_bytes(), "passphrase"),
            (cut.as_bytes(), "no end"),
            (unmarked.as_bytes(), "no end"),
            (certificate.as_bytes(), "no private key in PEM form, only CERTIFICATE"),
            (&binary, "binary form"),
            (b"", "no private key"),
            (b"-----BEGIN PRIVATE KEY-----\n%%\n-----END PRIVATE KEY-----", "corrupt"),
        ];
        for (file, expected) in cases {
            let message = parse_private_key(file).unwrap_err().to_string();
            assert!(message.contains(expected), "{expected}: {message}");
            assert!(!message.contains(&secret), "{expected}: {message}");
        }
        let message = parse_certificates(key.as_bytes()).unwrap_err().to_string();
        assert!(message.ends_with("no certificate in PEM form, only PRIVATE KEY"), "{message}");
    }

    #[test]
    fn certificate_matching_the_key_comes_first_regardless_of_file_order() {
        let (own, key) = pair();
        let (other, _) = pair();
        let chain = parse_certificates(format!("{other}{own}").as_bytes()).unwrap();
        let key = parse_private_key(key.as_bytes()).unwrap();
        let ordered = leaf_first(chain.clone(), &key);
        assert_eq!(ordered, [chain[1].clone(), chain[0].clone()]);
        assert_eq!(leaf_first(ordered.clone(), &key), ordered);
        let unrelated = vec![chain[0].clone()];
        assert_eq!(leaf_first(unrelated.clone(), &key), unrelated);
    }
}
