//! A destination's own words in the stored text of a failure.
//!
//! A destination may quote what it was sent, so its words need the same permission as the content. They always come
//! last, in quotes, which is also how cluster versions before 10 stored a webhook's response.

const START: &str = ": \"";

/// Appends a destination's own words to the gateway's description of a failure.
pub fn with_response(reason: &str, response: &str) -> String {
    format!("{reason}: {response:?}")
}

/// Returns only the gateway's description of a failure.
pub fn without_response(text: &str) -> &str {
    text.split_once(START).map_or(text, |(reason, _)| reason)
}
