//! Keeps what other servers send, and the secrets in URLs, out of logs, problems and support bundles.
//!
//! A response may repeat anything that its request had, in any encoding, so no search can make it safe to log. A
//! message therefore names only the well-known errors that a response mentions, which are the gateway's own constants.

use std::borrow::Cow;

/// The summary of an error that mentions no known phrase.
pub const UNRECOGNIZED: &str = "an unrecognized error";
/// Replaces a secret in diagnostics.
const REDACTED: &str = "[redacted]";
/// What usually follows a URL in a message. A backslash escapes the closing quote in JSON.
const CLOSING_PUNCTUATION: [char; 9] = [':', ',', ';', '.', ')', '>', '\'', '`', '\\'];
/// Errors of the connection itself, which client libraries report in the same way as a server's.
const TRANSPORT_ERRORS: &[&str] = &[
    "broken pipe",
    "connection refused",
    "connection reset",
    "end of file",
    "failed to lookup address",
    "invalid peer certificate",
    "network is unreachable",
    "no route to host",
    "timed out",
    "UnknownIssuer",
];

/// Describes an error that may quote a response, by the phrases in `known` and the transport errors that it mentions.
/// The result contains no byte of `error`.
pub fn summarize(error: &str, known: &[&'static str]) -> String {
    let error = error.to_lowercase();
    let phrases = known.iter().chain(TRANSPORT_ERRORS).copied();
    let found: Vec<&str> = phrases.filter(|phrase| mentions(&error, phrase)).collect();
    if found.is_empty() { UNRECOGNIZED.to_owned() } else { found.join(", ") }
}

/// Whether a lowercase text has `phrase` as whole words.
fn mentions(text: &str, phrase: &str) -> bool {
    text.match_indices(&phrase.to_lowercase()).any(|(at, found)| {
        let (before, rest) = text.split_at(at);
        let (_, after) = rest.split_at(found.len());
        !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric)
    })
}

/// Redacts the user information and the query of every URL in a text. JSON stays valid.
pub fn redact_urls(text: &str) -> Cow<'_, str> {
    if !text.contains(['?', '@']) {
        return Cow::Borrowed(text);
    }
    let mut redacted = String::with_capacity(text.len());
    for part in text.split_inclusive(ends_url) {
        let word = part.trim_end_matches(ends_url).trim_end_matches(CLOSING_PUNCTUATION);
        let (_, ending) = part.split_at(word.len());
        match word.split_once('?').filter(|(address, query)| is_url(address, query)) {
            Some((address, _)) => {
                push_without_users(&mut redacted, address);
                redacted.push('?');
                redacted.push_str(REDACTED);
            }
            None => push_without_users(&mut redacted, word),
        }
        redacted.push_str(ending);
    }
    Cow::Owned(redacted)
}

/// Whether a serialized URL can't contain this character.
fn ends_url(character: char) -> bool {
    character == '"' || character.is_whitespace() || character.is_control()
}

/// Whether the parts around a question mark are a URL, or a request target without a scheme.
fn is_url(address: &str, query: &str) -> bool {
    let is_target = address.contains('/') && query.contains('=');
    is_target || (address.contains("://") && !query.is_empty())
}

/// Appends a word, which may be a list of URLs.
fn push_without_users(redacted: &mut String, word: &str) {
    let mut parts = word.split("://");
    redacted.extend(parts.next());
    for part in parts {
        redacted.push_str("://");
        let authority = part.split('/').next().unwrap_or_default();
        match authority.rfind('@') {
            Some(at) => redacted.extend([REDACTED, part.split_at(at).1]),
            None => redacted.push_str(part),
        }
    }
}
