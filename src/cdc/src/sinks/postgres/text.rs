//! Rewrites the values that Postgres can't store, so that they don't keep a document out of the tables.

use std::borrow::Cow;
use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Maximum number of digits that `numeric` stores before the decimal point.
const INTEGER_DIGITS_MAX: i64 = 131_072;
/// Maximum number of digits that `numeric` stores after the decimal point.
const FRACTION_DIGITS_MAX: i64 = 16_383;
/// Maximum length of an escaped document key. A longer one is stored as base64, because an index entry is limited to
/// 2,704 bytes and also holds the organization and the formation.
const KEY_BYTES_MAX: usize = 2048;
/// Length of a JSON escape such as `\u00e9`.
const ESCAPE_BYTES: usize = 6;

/// The characters that a database can store. None can store U+0000.
#[derive(Clone, Debug, Default)]
pub(super) enum Charset {
    /// The encoding `UTF8`.
    #[default]
    Unicode,
    /// A single-byte encoding, with the characters that it has besides ASCII.
    SingleByte(BTreeSet<char>),
    /// Any other encoding. The server rejects the characters that it lacks.
    Other,
}

impl Charset {
    /// Returns JSON text that `jsonb` accepts. Unstorable characters are replaced, and numbers outside the range of
    /// `numeric` become strings.
    pub(super) fn json<'t>(&self, text: &'t str) -> Cow<'t, str> {
        let mut rewritten = String::new();
        let mut copied = 0;
        let bytes = text.as_bytes();
        let mut at = 0;
        let mut in_string = false;
        let is_single_byte = matches!(self, Self::SingleByte(_));
        while at < bytes.len() {
            let rest = || text.get(at..).unwrap_or_default();
            let (length, substitute) = match bytes[at] {
                b'\\' => self.escape(rest()),
                b'-' | b'0'..=b'9' if !in_string => number(rest()),
                0x80.. if is_single_byte => match rest().chars().next() {
                    Some(found) if !self.has(found) => {
                        (found.len_utf8(), Some(self.replacement().into()))
                    }
                    _ => (1, None),
                },
                byte => {
                    in_string ^= byte == b'"';
                    at += 1;
                    continue;
                }
            };
            if let Some(substitute) = substitute {
                rewritten.extend(text.get(copied..at));
                rewritten.push_str(&substitute);
                copied = at + length;
            }
            at += length;
        }
        if copied == 0 {
            return Cow::Borrowed(text);
        }
        rewritten.extend(text.get(copied..));
        Cow::Owned(rewritten)
    }

    /// Returns a document's key as it is stored. An unstorable character becomes the replacement character followed by
    /// its code point in braces, so that different documents never share a row.
    pub(super) fn key(&self, key: &str) -> String {
        let mark = self.replacement();
        let mut stored = String::with_capacity(key.len());
        let mut characters = key.chars().peekable();
        while let Some(character) = characters.next() {
            if self.has(character) && !(character == mark && characters.peek() == Some(&'{')) {
                stored.push(character);
            } else {
                stored += &format!("{mark}{{{:x}}}", u32::from(character));
            }
        }
        if stored.len() > KEY_BYTES_MAX {
            return format!("{mark}{{base64}}{}", STANDARD.encode(key));
        }
        stored
    }

    /// Reverses [`Charset::key`].
    pub(super) fn original_key(&self, stored: &str) -> String {
        let opening = format!("{}{{", self.replacement());
        let unescaped = || {
            let mut parts = stored.split(&opening);
            let mut key = parts.next()?.to_owned();
            for part in parts {
                let (code, rest) = part.split_once('}')?;
                if code == "base64" {
                    return String::from_utf8(STANDARD.decode(rest).ok()?).ok();
                }
                key.push(char::from_u32(u32::from_str_radix(code, 16).ok()?)?);
                key.push_str(rest);
            }
            Some(key)
        };
        unescaped().unwrap_or_else(|| stored.to_owned())
    }

    fn has(&self, character: char) -> bool {
        match self {
            _ if character.is_ascii() => character != '\0',
            Self::SingleByte(characters) => characters.contains(&character),
            Self::Unicode | Self::Other => true,
        }
    }

    fn replacement(&self) -> char {
        if matches!(self, Self::Unicode) { char::REPLACEMENT_CHARACTER } else { '?' }
    }

    /// Returns the length of the escape at the start of `text`, and its substitute if it needs one.
    fn escape(&self, text: &str) -> (usize, Option<String>) {
        let unit = |at: usize| {
            u16::from_str_radix(text.get(at..at + ESCAPE_BYTES)?.strip_prefix("\\u")?, 16).ok()
        };
        let Some(first) = unit(0) else { return (2, None) };
        match char::decode_utf16([first, unit(ESCAPE_BYTES).unwrap_or(0)]).next() {
            Some(Ok(character)) => {
                let substitute = if self.has(character) {
                    // Some encodings accept a character only if it isn't escaped.
                    (!character.is_ascii() && !matches!(self, Self::Unicode)).then_some(character)
                } else {
                    Some(self.replacement())
                };
                (character.len_utf16() * ESCAPE_BYTES, substitute.map(String::from))
            }
            _ => (ESCAPE_BYTES, Some(self.replacement().into())),
        }
    }
}

/// Returns the length of the number at the start of `text`, and its substitute if it needs one.
fn number(text: &str) -> (usize, Option<String>) {
    let is_part = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
    let (number, _) = text.split_at(text.bytes().take_while(is_part).count());
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (integer, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let count = |digits: &str| i64::try_from(digits.len()).unwrap_or(i64::MAX);
    let fits = exponent.parse::<i32>().map(i64::from).is_ok_and(|exponent| {
        count(integer.trim_start_matches('-')) <= INTEGER_DIGITS_MAX - exponent
            && count(fraction) <= FRACTION_DIGITS_MAX + exponent
    });
    (number.len().max(1), (!fits).then(|| format!("\"{number}\"")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_jsonb_rejects_is_rewritten() {
        let valid =
            r#"{"a\\u0000":["\ud83d\ude00\u0001é\"1e-99999",-1.5E+300,1e-16383,true,false]}"#;
        assert!(matches!(Charset::Unicode.json(valid), Cow::Borrowed(_)));
        assert_eq!(
            Charset::Unicode.json(r#"{"\u0000":["\ud83d\u0041\ude00",1e-16384,0e99999999999]}"#),
            "{\"\u{fffd}\":[\"\u{fffd}\\u0041\u{fffd}\",\"1e-16384\",\"0e99999999999\"]}"
        );
        let latin = Charset::SingleByte(['é'].into());
        assert_eq!(latin.json(r#""é\u00e9日\ud83d\ude00\u0000""#), r#""éé???""#);
    }

    #[test]
    fn stored_keys_fit_an_index_and_are_reversible() {
        let long = "\0".repeat(1024);
        for charset in [Charset::Unicode, Charset::SingleByte(BTreeSet::new())] {
            for key in ["a:1", "a\0", "a\u{fffd}", "a\u{fffd}{0}", "?{0}", "?\0{", "日{", &long] {
                let stored = charset.key(key);
                assert!(stored.len() <= KEY_BYTES_MAX && !stored.contains('\0'));
                assert_eq!(charset.original_key(&stored), key);
            }
        }
        assert_eq!(Charset::Unicode.key("a\u{fffd}:é"), "a\u{fffd}:é");
    }
}
