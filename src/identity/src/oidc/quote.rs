//! Puts a provider's text into messages.

/// Maximum number of characters of a provider's text that a message quotes.
const QUOTED_CHARACTERS_MAX: usize = 200;

/// Formats a provider's text for a message: truncated, quoted, and with control characters escaped.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(QUOTED_CHARACTERS_MAX).collect::<String>())
}
