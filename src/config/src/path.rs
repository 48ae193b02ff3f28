//! Parses user-supplied paths.
//!
//! A shell expands `~` and `$NAME` and strips quotes and comments. Env files, TOML files and `--data-dir=~/data` don't, so
//! such a path, taken literally, would refer to a new, empty directory somewhere else.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};
use peat_gateway_host::saved_text::{trim, unquoted};

const QUOTES: [char; 7] = ['"', '\'', '`', '“', '”', '‘', '’'];

/// Why a path is invalid. The message completes "… is".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// The path is empty.
    #[error("an empty path")]
    Empty,
    /// The path relies on shell expansion.
    #[error("a path with `~` or `$VAR`, which are not expanded; use the full path")]
    NeedsExpansion,
    /// The path ends with a comment.
    #[error(
        "a path followed by a comment, which would become part of it; put the comment on a line of its own"
    )]
    Comment,
    /// The path has a quote that doesn't enclose it.
    #[error("a path that begins or ends with an unmatched quote; remove it")]
    UnmatchedQuote,
    /// The path is preceded by its variable's name, or by a second equals sign.
    #[error("a path that begins with `=` or `NAME=`; remove that")]
    Assignment,
    /// The path contains a control character.
    #[error("a path that contains a line break or another control character")]
    ControlCharacter,
}

/// Parses the path in a setting.
///
/// # Errors
/// See [`PathError`].
pub fn read(text: &str) -> Result<PathBuf, PathError> {
    let path = literal(text)?;
    let mut later_words = path.split(char::is_whitespace).skip(1);
    if path.starts_with('#') || later_words.any(|word| word.starts_with(['#', ';'])) {
        return Err(PathError::Comment);
    }
    if path.starts_with(QUOTES) || path.ends_with(QUOTES) {
        return Err(PathError::UnmatchedQuote);
    }
    let is_variable = |name: &str| name.bytes().all(|b| b.is_ascii_uppercase() || b == b'_');
    if path.split_once('=').is_some_and(|(name, _)| is_variable(name)) {
        return Err(PathError::Assignment);
    }
    Ok(path.into())
}

/// Parses a path that no settings file has left anything in, such as the argument `"Devices #2.csv"`.
fn literal(text: &str) -> Result<&str, PathError> {
    let path = unquoted(trim(text));
    if path.is_empty() {
        return Err(PathError::Empty);
    }
    let names_variable = path.split('$').skip(1).any(|name| {
        name.starts_with(|first: char| first.is_ascii_alphabetic() || "_{(".contains(first))
    });
    if path.starts_with('~') || names_variable {
        return Err(PathError::NeedsExpansion);
    }
    if path.contains(char::is_control) {
        return Err(PathError::ControlCharacter);
    }
    Ok(path)
}

/// Returns the value parser for path arguments.
pub fn argument() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().try_map(|text: OsString| match text.to_str() {
        Some(text) => literal(text).map(PathBuf::from).map_err(|why| format!("it is {why}")),
        None => Ok(text.into()),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn quotes_and_surrounding_whitespace_are_stripped() {
        for text in ["/my data", "\"/my data\"", "'/my data'", "/my data\r", "\u{202a}/my data\n"] {
            assert_eq!(read(text).as_deref(), Ok(Path::new("/my data")), "{text:?}");
        }
        for text in ["/a$", "/a~", "-", "/5$5"] {
            assert_eq!(read(text).as_deref(), Ok(Path::new(text)));
        }
    }

    #[test]
    fn leftovers_of_a_settings_file_are_rejected() {
        for (text, error) in [
            ("/srv/data  # the large disk", PathError::Comment),
            ("\"/srv/data\" #large", PathError::Comment),
            ("/srv/data ; large", PathError::Comment),
            ("# /srv/data", PathError::Comment),
            ("\"/srv/data", PathError::UnmatchedQuote),
            ("/srv/data'", PathError::UnmatchedQuote),
            ("=/srv/data", PathError::Assignment),
            ("PEAT_GATEWAY_DATA_DIR=/srv/data", PathError::Assignment),
        ] {
            assert_eq!(read(text), Err(error), "{text}");
        }
        for text in ["/srv/disk#2", "/srv/day=1", "day=1", "/srv/it's here"] {
            assert_eq!(read(text).as_deref(), Ok(Path::new(text)));
        }
    }

    #[test]
    fn path_that_needs_shell_expansion_is_rejected() {
        for text in ["~", "~/data", "'~/data'", "$HOME/data", "/srv/${NAME}/data", "/$(hostname)"] {
            assert!(read(text).unwrap_err().to_string().contains("not expanded"), "{text}");
        }
        assert!(read("/a\nb").unwrap_err().to_string().contains("line break"));
        assert!(read(" ").unwrap_err().to_string().contains("empty"));
    }
}
