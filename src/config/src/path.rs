//! Paths as people type and save them.
//!
//! A shell replaces `~` and `$NAME`, and removes quotes. An env file, a TOML file and `--data-dir=~/data` don't: taken at
//! their word they name a new, empty directory elsewhere.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};
use peat_gateway_cluster::saved_text::{trim, unquoted};

/// Reads a path.
///
/// # Errors
/// The path is empty or has something that only a shell expands; the message completes "… is".
pub fn read(text: &str) -> Result<PathBuf, String> {
    let path = unquoted(trim(text));
    if path.is_empty() {
        return Err("an empty path".to_owned());
    }
    let names_variable = path.split('$').skip(1).any(|name| {
        name.starts_with(|first: char| first.is_ascii_alphabetic() || "_{(".contains(first))
    });
    if path.starts_with('~') || names_variable {
        return Err("a path with what only a shell replaces; write it out".to_owned());
    }
    if path.contains(char::is_control) {
        return Err("a path with a line break or another control character in it".to_owned());
    }
    Ok(path.into())
}

/// Reads the paths among a command's arguments.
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
    fn a_path_is_the_one_that_was_meant() {
        for text in ["/my data", "\"/my data\"", "'/my data'", "/my data\r", "\u{202a}/my data\n"] {
            assert_eq!(read(text).as_deref(), Ok(Path::new("/my data")), "{text:?}");
        }
        for text in ["/a$", "/a~", "-", "/5$5"] {
            assert_eq!(read(text).as_deref(), Ok(Path::new(text)));
        }
    }

    #[test]
    fn what_only_a_shell_replaces_is_refused() {
        for text in ["~", "~/data", "'~/data'", "$HOME/data", "/srv/${NAME}/data", "/$(hostname)"] {
            assert!(read(text).unwrap_err().contains("only a shell"), "{text}");
        }
        assert!(read("/a\nb").unwrap_err().contains("line break"));
        assert!(read(" ").unwrap_err().contains("empty"));
    }
}
