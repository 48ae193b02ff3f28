//! Strips the extra characters that editors, shells and spreadsheets add around saved text.

use std::io;

use encoding_rs::UTF_8;

/// Returns a file's text without its byte order mark. Some Windows editors save UTF-16; all others save UTF-8.
///
/// # Errors
/// The bytes are neither UTF-8 nor UTF-16. The error doesn't include any file content.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    if has_errors {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "not valid UTF-8 text"));
    }
    Ok(text.into_owned())
}

/// Trims whitespace, line endings, byte order marks and other invisible characters from both ends.
pub fn trim(text: &str) -> &str {
    text.trim_matches(is_invisible)
}

/// Strips surrounding quotes, which shells and TOML remove but env files keep. Text that also contains the
/// same quote character inside is returned unchanged.
pub fn unquoted(text: &str) -> &str {
    let pairs =
        [('"', '"'), ('\'', '\''), ('`', '`'), ('\u{201c}', '\u{201d}'), ('\u{2018}', '\u{2019}')];
    let inside = |(open, close): (char, char)| {
        let inside = text.strip_prefix(open)?.strip_suffix(close)?;
        (!inside.contains([open, close])).then_some(inside)
    };
    pairs.into_iter().find_map(inside).unwrap_or(text)
}

/// Whether a character is invisible, and so can't have been typed on purpose.
pub fn is_invisible(character: char) -> bool {
    // Text copied from a web page or a dialog can include zero-width characters and directional marks.
    let marks = ['\u{ad}', '\u{2060}', '\u{feff}'];
    character.is_whitespace()
        || character.is_control()
        || marks.contains(&character)
        || ('\u{200b}'..='\u{200f}').contains(&character)
        || ('\u{202a}'..='\u{202e}').contains(&character)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_decodes_the_same_from_every_supported_encoding() {
        let utf16 = |write: fn(u16) -> [u8; 2]| -> Vec<u8> {
            "\u{feff}päat\r\n".encode_utf16().flat_map(write).collect()
        };
        let files = [
            "päat\r\n".as_bytes().to_vec(),
            "\u{feff}päat\r\n".as_bytes().to_vec(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ];
        for file in files {
            assert_eq!(decode(&file).unwrap(), "päat\r\n", "{file:?}");
        }
        let message = decode(b"p\xe4at").unwrap_err().to_string();
        assert!(!message.contains("at\""), "{message}");
    }

    #[test]
    fn invisible_characters_are_trimmed_only_at_the_ends() {
        for text in ["\u{feff}a b\r\n", " \ta b\u{a0}", "\u{202a}a b\u{200b}", "a b\0"] {
            assert_eq!(trim(text), "a b", "{text:?}");
        }
    }

    #[test]
    fn quotes_are_removed_only_if_they_enclose_the_whole_text() {
        for text in ["\"a b\"", "'a b'", "\u{201c}a b\u{201d}", "a b"] {
            assert_eq!(unquoted(text), "a b", "{text}");
        }
        for text in ["\"a\",\"b\"", "\"a", "it's", "\""] {
            assert_eq!(unquoted(text), text);
        }
    }
}
