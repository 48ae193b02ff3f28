//! Explains why a file can't be parsed, in terms of YAML instead of the parser's types and events.

use peat_gateway_api_types::invisible_chars::is_invisible;
use serde_saphyr::{Error, MessageFormatter as _, UserMessageFormatter};

/// A problem at a position in a file. Lines and columns count from 1.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}:{column}: {message}")]
pub(super) struct SyntaxError {
    line: u64,
    column: u64,
    message: String,
}

impl SyntaxError {
    /// Explains the `error` that `parse` returned for `text`.
    ///
    /// Text that is copied from a web page or a word processor can have characters that only look like spaces. They are
    /// valid in values, so one is blamed only if the parser gets further without them.
    pub(super) fn explain<T>(
        error: &Error,
        text: &str,
        parse: impl Fn(&str) -> Result<T, Error>,
    ) -> Self {
        let reported = Self::of(error);
        let Some(nearest) = false_spaces(text).min_by_key(|one| one.distance(&reported)) else {
            return reported;
        };
        let cleaned = text.replace(is_wide_space, " ").replace(is_zero_width, "");
        match parse(&cleaned).map_err(|error| Self::of(&error)) {
            Err(other) if other.line <= reported.line => reported,
            _ => nearest,
        }
    }

    fn of(error: &Error) -> Self {
        let (line, column) = error.location().map_or((1, 1), |at| (at.line(), at.column()));
        let message = match expectation(error) {
            Some(expected) => format!("expected {expected}"),
            None => UserMessageFormatter.format_message(error).into_owned(),
        };
        Self { line, column, message }
    }

    fn distance(&self, other: &Self) -> (u64, u64) {
        (self.line.abs_diff(other.line), self.column.abs_diff(other.column))
    }
}

/// Describes the value that the parser expected, if it names a Rust type or one of its own events.
fn expectation(error: &Error) -> Option<String> {
    let expected = match error {
        Error::AliasError { error, .. } => return expectation(error),
        Error::InvalidScalar { ty, .. } => match *ty {
            "u8" => return Some(whole_number(u8::MAX.into())),
            "u16" => return Some(whole_number(u16::MAX.into())),
            "u32" => return Some(whole_number(u32::MAX.into())),
            "u64" | "usize" => "a whole number that isn't negative, without quotes",
            "boolean" => BOOLEAN,
            _ => "a number, without quotes",
        },
        Error::InvalidBooleanStrict { .. } => BOOLEAN,
        Error::Unexpected { expected, .. } => match *expected {
            "mapping start" => "fields in the form `name: value`, with a space after the colon",
            "sequence start" => "a list, such as `[a, b]` or lines that start with `- `",
            "string scalar" => "a single value, not a list or fields",
            _ => return None,
        },
        _ => return None,
    };
    Some(expected.to_owned())
}

const BOOLEAN: &str = "`true` or `false`, without quotes";

fn whole_number(max: u64) -> String {
    format!("a whole number from 0 to {max}, without quotes")
}

/// Returns an error for each character that looks like a space or like nothing, but that YAML reads as text.
fn false_spaces(text: &str) -> impl Iterator<Item = SyntaxError> {
    text.lines().zip(1..).flat_map(|(text, line)| {
        text.chars().zip(1..).filter_map(move |(character, column)| {
            let (name, remedy) = match character {
                '\u{a0}' | '\u{202f}' => ("a no-break space", "replace it with an ordinary space"),
                _ if is_wide_space(character) => {
                    ("a special space", "replace it with an ordinary one")
                }
                _ if is_zero_width(character) => ("an invisible character", "remove it"),
                _ => return None,
            };
            let code = u32::from(character);
            let message = format!("YAML reads {name} (U+{code:04X}) as text; {remedy}");
            Some(SyntaxError { line, column, message })
        })
    })
}

fn is_wide_space(character: char) -> bool {
    !character.is_ascii() && character.is_whitespace()
}

fn is_zero_width(character: char) -> bool {
    !character.is_ascii() && is_invisible(character)
}
