//! A minimal DER writer. Unlike certificate libraries, it writes any extension, and shares no code with the parser.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::signature::{Ed25519KeyPair, KeyPair};

pub(super) type Der = Vec<u8>;

pub(super) const PRINTABLE_STRING: u8 = 0x13;
pub(super) const UTF8_STRING: u8 = 0x0c;

pub(super) fn tagged(tag: u8, content: impl AsRef<[u8]>) -> Der {
    let content = content.as_ref();
    let head = match u16::try_from(content.len()).expect("less than 64 KiB").to_be_bytes() {
        [0, low @ ..0x80] => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [&head, content].concat()
}

pub(super) fn sequence(fields: impl IntoIterator<Item = Der>) -> Der {
    tagged(0x30, fields.into_iter().collect::<Vec<_>>().concat())
}

/// Encodes a context-specific field with a primitive value.
pub(super) fn primitive(number: u8, content: impl AsRef<[u8]>) -> Der {
    tagged(0x80 | number, content)
}

/// Encodes a context-specific field that contains other fields.
pub(super) fn constructed(number: u8, content: impl AsRef<[u8]>) -> Der {
    tagged(0xa0 | number, content)
}

/// Encodes a field, or nothing.
pub(super) fn only_if(is_present: bool, field: Der) -> Der {
    if is_present { field } else { Der::new() }
}

/// Encodes a flag whose default is false.
pub(super) fn flag(is_set: bool) -> Der {
    only_if(is_set, tagged(0x01, [0xff]))
}

pub(super) fn integer(bytes: impl AsRef<[u8]>) -> Der {
    tagged(0x02, bytes)
}

pub(super) fn bit_string(unused_bits: u8, bytes: &[u8]) -> Der {
    tagged(0x03, [&[unused_bits], bytes].concat())
}

pub(super) fn octet_string(bytes: impl AsRef<[u8]>) -> Der {
    tagged(0x04, bytes)
}

pub(super) fn enumerated(value: u8) -> Der {
    tagged(0x0a, [value])
}

/// Encodes an OID whose arcs are less than 128.
pub(super) fn oid(dotted: &str) -> Der {
    let mut arcs: Vec<u8> = dotted.split('.').map(|arc| arc.parse().expect("a number")).collect();
    arcs[1] += 40 * arcs[0];
    tagged(0x06, &arcs[1..])
}

/// Encodes the start of a year.
pub(super) fn time(year: u16) -> Der {
    match year {
        ..2050 => tagged(0x17, format!("{:02}0101000000Z", year % 100)),
        _ => tagged(0x18, format!("{year}0101000000Z")),
    }
}

/// Encodes a name from pairs of an attribute's OID and its value.
pub(super) fn name(string_type: u8, attributes: &[(&str, &str)]) -> Der {
    let part =
        |(id, value): &(&str, &str)| tagged(0x31, sequence([oid(id), tagged(string_type, value)]));
    sequence(attributes.iter().map(part))
}

pub(super) fn extension(id: &str, is_critical: bool, value: Der) -> Der {
    sequence([oid(id), flag(is_critical), octet_string(value)])
}

/// Identifies Ed25519, whose keys and signatures a seed reproduces.
pub(super) fn algorithm() -> Der {
    sequence([oid("1.3.101.112")])
}

pub(super) fn public_key(key: &Ed25519KeyPair) -> Der {
    sequence([algorithm(), bit_string(0, key.public_key().as_ref())])
}

/// Signs a certificate or a CRL, and returns it as PEM.
pub(super) fn signed_pem(label: &str, content: Der, key: &Ed25519KeyPair) -> String {
    let signature = bit_string(0, key.sign(&content).as_ref());
    let der = sequence([content, algorithm(), signature]);
    let lines: Vec<_> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
