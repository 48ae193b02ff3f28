//! Keeps, drops or hashes chosen fields of a sink's documents, so that their values don't leave the gateway.
//!
//! ```text
//!   drop: ["ssn"], hash: ["crew.name"]
//!   {"ssn":"123","crew":[{"name":"Ada","seat":1.10}]}  ──►  {"crew":[{"name":"<64 hex>","seat":1.10}]}
//! ```
//!
//! The output depends only on the input, the fields and the key, so a redelivery has the same bytes. Input that
//! can't be parsed is withheld, and so is `encoded` content that may contain a field. All input must already be
//! unwrapped.

mod canonical;
mod encoded;
#[cfg(test)]
mod encoded_tests;
mod fields;
mod patches;
#[cfg(test)]
mod replay_tests;
pub mod similar;
#[cfg(test)]
mod tests;
mod tree;

use peat_gateway_crypto::{mac, random};
use peat_gateway_state::record::Redaction;
use zeroize::Zeroizing;

use self::fields::{Fields, Position, Rule};
pub(crate) use self::tree::Node;
use self::tree::{Children, Member, separate};
use crate::sinks::Invalid;
use crate::sinks::credentials::SecretText;

/// Number of random bytes in a generated hash key.
const GENERATED_KEY_BYTES: usize = 32;

/// Validates a sink's redacted fields, together with the list of the only fields to keep.
///
/// # Errors
/// There are too many fields, or one is too long, is malformed, or is in both lists.
pub fn validate(keep: &[String], redaction: &Redaction) -> Result<(), Invalid> {
    Fields::parse(keep, redaction).map(drop)
}

/// Returns a random key for hashed fields, in hexadecimal. The HMAC key is this text, not the bytes that it encodes.
///
/// # Panics
/// The operating system has no source of randomness.
pub fn generate_hash_key() -> SecretText {
    let mut bytes = Zeroizing::new([0; GENERATED_KEY_BYTES]);
    random::fill(bytes.as_mut_slice()).expect("a running node has a source of randomness");
    SecretText::new(hex::encode(bytes.as_slice()))
}

/// Applies one sink's redaction.
pub(crate) struct Redactor {
    fields: Fields,
    mac: mac::Key,
}

impl Redactor {
    /// Builds a redactor. Fails if the fields are invalid, or if some are hashed and there is no key.
    pub(crate) fn keeping(
        keep: &[String],
        redaction: &Redaction,
        key: Option<&SecretText>,
    ) -> Result<Self, Invalid> {
        let key = key.map_or("", SecretText::expose);
        if key.is_empty() && !redaction.hash.is_empty() {
            let why = "is required to hash fields; set it in the sink's credentials";
            return Err(Invalid::of("hash_key", why));
        }
        let mac = mac::Key::new(key.as_bytes());
        Ok(Self { fields: Fields::parse(keep, redaction)?, mac })
    }

    /// Returns a redacted document, or `null` if `json` can't be parsed.
    pub(crate) fn document(&self, json: &[u8]) -> Vec<u8> {
        let Some(document) = Node::parse(json) else { return b"null".to_vec() };
        let mut out = String::with_capacity(json.len());
        self.write(&document, self.fields.root(), &mut out);
        out.into_bytes()
    }

    /// Whether the whole value at a dotted path is delivered as it is.
    pub(crate) fn delivers(&self, path: &str) -> bool {
        let descend = |position, key| match self.fields.rule(position, key) {
            Rule::Descend(below) => Some(below),
            Rule::Drop | Rule::Hash => None,
        };
        path.split('.').try_fold(self.fields.root(), descend).is_some_and(Position::is_clear)
    }

    /// Redacts the content of each version in a [`summary`](crate::versions::summary). Returns an empty array if
    /// the summary can't be parsed.
    pub(crate) fn versions(&self, summary: &str) -> String {
        let redact = || {
            let mut out = String::from("[");
            for version in Node::parse(summary.as_bytes())?.items()? {
                separate(&mut out);
                self.write_envelope(version.members()?, &["content"], self.fields.root(), &mut out);
            }
            Some(out + "]")
        };
        redact().unwrap_or_else(|| "[]".to_owned())
    }

    /// Writes an object of the gateway's own, in which the keys in `contents` hold values from a document.
    fn write_envelope(
        &self,
        members: &[Member<'_>],
        contents: &[&str],
        position: Position,
        out: &mut String,
    ) {
        out.push('{');
        for member in members {
            write_key(member, out);
            if contents.contains(&&*member.key) {
                self.write(&member.value, position, out);
            } else {
                out.push_str(member.value.text);
            }
        }
        out.push('}');
    }

    fn write(&self, node: &Node<'_>, position: Position, out: &mut String) {
        match &node.children {
            _ if self.is_opaque(node, position) => out.push_str("null"),
            Children::Array(items) if !position.is_clear() => {
                out.push('[');
                for item in items {
                    separate(out);
                    self.write(item, position, out);
                }
                out.push(']');
            }
            Children::Object(members) if !position.is_clear() => {
                out.push('{');
                for member in members {
                    match self.fields.rule(position, &member.key) {
                        Rule::Drop => {}
                        Rule::Hash => {
                            write_key(member, out);
                            self.write_hash(&member.value, out);
                        }
                        Rule::Descend(below) => {
                            write_key(member, out);
                            self.write(&member.value, below, out);
                        }
                    }
                }
                out.push('}');
            }
            // This value has none of the fields that are kept.
            _ if position.is_restricted => out.push_str("null"),
            _ => out.push_str(node.text),
        }
    }

    /// Writes the HMAC of a string's content, or of any other value's canonical form. Null stays null.
    fn write_hash(&self, value: &Node<'_>, out: &mut String) {
        if value.is_null() {
            return out.push_str(value.text);
        }
        let message = value.string().unwrap_or_else(|| value.canonical().into());
        let hash = self.mac.sign(&[message.as_bytes()]);
        out.extend(["\"", &hex::encode(hash), "\""]);
    }
}

fn write_key(member: &Member<'_>, out: &mut String) {
    separate(out);
    out.extend([member.text, ":"]);
}
