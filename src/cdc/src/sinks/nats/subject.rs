//! Subject and stream names.

use std::fmt::Write;

use peat_gateway_crypto::sha256;
use peat_gateway_state::ids::{AppId, DocumentKey};

use super::target::Target;

/// Returns the subject for a document's events. The document key is a single token.
pub(super) fn subject(target: &Target, app: &AppId, document: &DocumentKey) -> String {
    let Target { org, prefix, .. } = target;
    format!("{}.{prefix}.{}.{}", token(org.as_str()), token(app.as_str()), token(document.as_str()))
}

/// Returns the subject wildcard that the stream must capture.
pub(super) fn wildcard(target: &Target) -> String {
    format!("{}.{}.>", token(target.org.as_str()), target.prefix)
}

/// Returns the subject wildcard for one formation's documents.
pub(super) fn formation_wildcard(target: &Target, app: &AppId) -> String {
    format!("{}.{}.{}.*", token(target.org.as_str()), target.prefix, token(app.as_str()))
}

/// Returns the stream's name. Dots in the prefix become dashes, because stream names can't contain dots.
pub(super) fn stream_name(target: &Target) -> String {
    let clean = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    let text = format!("peat-gw-cdc-{}-{}", target.org, target.prefix);
    text.chars().map(clean).collect()
}

/// Returns a stream name that is unique to this organization and prefix. The default name can collide, as for
/// `a-b` with prefix `c` and `a` with prefix `b-c`, but remains preferred because consumers refer to their
/// streams by it.
pub(super) fn unique_stream_name(target: &Target) -> String {
    let digest = sha256::digest(wildcard(target));
    format!("peat-gw-cdc_{}_{}", target.org, hex::encode(&digest[..8]))
}

/// Reversibly encodes text as a single subject token. Bytes that aren't allowed in a token, and `%` itself,
/// are percent-encoded.
pub(super) fn token(text: &str) -> String {
    let mut token = String::with_capacity(text.len());
    for byte in text.bytes() {
        let is_plain = byte.is_ascii_graphic() && !matches!(byte, b'.' | b'*' | b'>' | b'%');
        if is_plain {
            token.push(char::from(byte));
        } else {
            write!(token, "%{byte:02X}").expect("writing to a string cannot fail");
        }
    }
    token
}

/// Whether a stream's subject pattern matches every subject that the pattern `wanted` matches.
pub(super) fn covers(pattern: &str, wanted: &str) -> bool {
    let mut wanted = wanted.split('.');
    for token in pattern.split('.') {
        match (token, wanted.next()) {
            (">", Some(_)) => return true,
            ("*", Some(other)) if other != ">" => {}
            (same, Some(other)) if same == other => {}
            _ => return false,
        }
    }
    wanted.next().is_none()
}
