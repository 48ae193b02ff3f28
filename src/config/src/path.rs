//! Parses user-supplied paths.
//!
//! A shell expands `~` and `$NAME` and strips quotes. Env files, TOML files and `--data-dir=~/data` don't, so
//! such a path, taken literally, would refer to a new, empty directory somewhere else.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};
use peat_gateway_host::saved_text::{trim, unquoted};

/// Why a path is invalid. The message completes "… is".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// The path is empty.
    #[error("an empty path")]
    Empty,
    /// The path relies on shell expansion.
    #[error("a path with `~` or `$VAR`, which are not expanded; use the full path")]
    NeedsExpansion,
    /// The path contains a control character.
    #[error("a path that contains a line break or another control character")]
    ControlCharacter,
}

/// Parses a path.
///
/// # Errors
/// See [`PathError`].
pub fn read(text: &str) -> Result<PathBuf, PathError> {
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
    Ok(path.into())
}

/// Returns the value parser for path arguments.
pub fn argument() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().try_map(|text: OsString| match text.to_str() {
        Some(text) => read(text).map_err(|why| format!("it is {why}")),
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
    fn path_that_needs_shell_expansion_is_rejected() {
        for text in ["~", "~/data", "'~/data'", "$HOME/data", "/srv/${NAME}/data", "/$(hostname)"] {
            assert!(read(text).unwrap_err().to_string().contains("not expanded"), "{text}");
        }
        assert!(read("/a\nb").unwrap_err().to_string().contains("line break"));
        assert!(read(" ").unwrap_err().to_string().contains("empty"));
    }
}
