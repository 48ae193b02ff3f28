//! The few operations on encoded certificates that rcgen lacks.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_host::pem::ParseError;
use x509_parser::der_parser::asn1_rs::{Any, FromDer as _};
use x509_parser::prelude::X509Certificate;

pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const SEQUENCE: u8 = 0x30;
/// Number of bytes in a PEM line of 64 characters.
const PEM_LINE_BYTES: usize = 48;

/// Parses a certificate.
pub(super) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, ParseError> {
    x509_parser::parse_x509_certificate(der)
        .map(|(_, parsed)| parsed)
        .map_err(|_| ParseError::invalid_certificate(der))
}

/// Returns the encodings of a sequence's elements.
pub(super) fn elements(sequence: &[u8]) -> Result<Vec<&[u8]>, ParseError> {
    let invalid = |_| ParseError::invalid_certificate(sequence);
    let mut rest = Any::from_der(sequence).map_err(invalid)?.1.data;
    let mut found = Vec::new();
    while !rest.is_empty() {
        let (after, _) = Any::from_der(rest).map_err(invalid)?;
        found.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    Ok(found)
}

/// Encodes an element whose content is the concatenation of `parts`.
pub(super) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length: Vec<u8> =
        content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    let header = match u8::try_from(content.len()) {
        Ok(short @ ..0x80) => vec![tag, short],
        _ => [vec![tag, 0x80 | length.len() as u8], length].concat(),
    };
    [header, content].concat()
}

/// Returns a PEM section.
pub(super) fn pem(label: &str, der: &[u8]) -> String {
    let body: String =
        der.chunks(PEM_LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{body}-----END {label}-----\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_of_every_length_are_read_back() {
        for length in (1..300).chain([65_535, 65_536]) {
            let element = encode(BIT_STRING, &[&vec![0; length]]);
            let sequence = encode(SEQUENCE, &[&element, &element]);
            assert_eq!(elements(&sequence).unwrap(), [&element, &element], "{length}");
        }
    }
}
