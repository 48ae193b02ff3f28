//! Secret values that are never displayed.

use std::fmt;

use thiserror::Error;
use zeroize::Zeroizing;

use crate::saved_text::{trim, unquoted};

/// A secret string, such as a token. `Debug` redacts it, and its memory is zeroed on drop.
#[derive(Clone)]
pub struct Secret(Zeroizing<String>);

/// Why a text isn't a usable secret. The message completes "the secret is …" and reveals nothing of the text.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("{}", self.as_str())]
pub enum SecretError {
    /// The text is blank.
    Empty,
    /// The secret is enclosed in quotes.
    Quoted,
    /// The secret follows a variable name.
    EnvFileLine,
    /// The secret follows a header name or an authorization scheme.
    HttpHeader,
}

impl SecretError {
    /// Returns the message.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Quoted => "in quotes, which would become part of it; remove them",
            Self::EnvFileLine => "a whole line of an env file; remove the name and the '='",
            Self::HttpHeader => "a whole HTTP header; remove everything before the token",
        }
    }
}

impl Secret {
    /// Wraps a string.
    pub fn new(text: &str) -> Self {
        Self(Zeroizing::new(text.to_owned()))
    }

    /// Parses the content of a variable or file: one secret, or several, one per line. Surrounding whitespace,
    /// invisible characters and empty lines are ignored.
    ///
    /// # Errors
    /// The text is empty, or contains more than the secret.
    pub fn parse(text: &str) -> Result<Self, SecretError> {
        let mut kept = Zeroizing::new(String::with_capacity(text.len()));
        for line in text.lines().map(trim).filter(|line| !line.is_empty()) {
            check_bare(line)?;
            if !kept.is_empty() {
                kept.push('\n');
            }
            kept.push_str(line);
        }
        if kept.is_empty() { Err(SecretError::Empty) } else { Ok(Self(kept)) }
    }

    /// Returns the secret itself; the caller must not log it.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Returns the first of several secrets; the caller must not log it.
    pub fn first(&self) -> &str {
        self.0.lines().next().unwrap_or_default()
    }
}

/// Rejects quotes and prefixes that were copied along with a secret. Treating them as part of the secret
/// would lock everyone out.
fn check_bare(line: &str) -> Result<(), SecretError> {
    let begins_with = |start: &str| {
        line.get(..start.len()).is_some_and(|begun| begun.eq_ignore_ascii_case(start))
    };
    if unquoted(line) != line {
        return Err(SecretError::Quoted);
    }
    if ["PEAT_", "export PEAT_"].into_iter().any(begins_with) && line.contains('=') {
        return Err(SecretError::EnvFileLine);
    }
    if ["Bearer ", "Authorization:"].into_iter().any(begins_with) {
        return Err(SecretError::HttpHeader);
    }
    Ok(())
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[redacted]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surrounding_whitespace_and_bom_are_ignored() {
        for text in ["canary", "canary\n", "\u{feff}canary \r\n\r\n", "\tcanary\u{a0}", "\ncanary"]
        {
            assert_eq!(Secret::parse(text).unwrap().expose(), "canary", "{text:?}");
        }
        let several = Secret::parse("one \r\n\r\n two\r\n").unwrap();
        assert_eq!((several.expose(), several.first()), ("one\ntwo", "one"));
    }

    #[test]
    fn secret_with_quotes_or_a_prefix_is_rejected_with_the_reason() {
        for (text, reason) in [
            ("\"canary\"", "quotes"),
            ("'canary'\n", "quotes"),
            ("\u{201c}canary\u{201d}", "quotes"),
            ("PEAT_ADMIN_TOKEN=canary", "env file"),
            ("export PEAT_KEK=canary", "env file"),
            ("Bearer canary", "HTTP header"),
            ("authorization: bearer canary", "HTTP header"),
            (" \u{feff}\n", "empty"),
        ] {
            let message = Secret::parse(text).unwrap_err().to_string();
            assert!(message.contains(reason) && !message.contains("canary"), "{text}: {message}");
        }
        // Base64 padding is not an assignment.
        assert!(Secret::parse("Q0FOQVJZ=").is_ok());
    }
}
