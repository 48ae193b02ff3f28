//! The canonical form of JSON, which is the same for all texts that have the same value.
//!
//! It has no whitespace, sorts keys by their UTF-8 bytes, keeps the last of duplicate keys, and uses the shortest
//! string escapes. Unlike in RFC 8785, numbers keep all their digits. Consumers store hashes of this form, so it
//! must never change.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::tree::{Children, Node, separate};

/// Maximum number of zeros that are written in place of an exponent. A number that needs more keeps an exponent.
const PADDING_ZEROS_MAX: usize = 32;

impl Node<'_> {
    /// Returns the value's canonical form.
    pub(crate) fn canonical(&self) -> String {
        let mut out = String::with_capacity(self.text.len());
        write(self, &mut out);
        out
    }
}

fn write(node: &Node<'_>, out: &mut String) {
    match &node.children {
        Children::Array(items) => {
            out.push('[');
            for item in items {
                separate(out);
                write(item, out);
            }
            out.push(']');
        }
        Children::Object(members) => {
            let mut sorted = BTreeMap::new();
            sorted.extend(members.iter().map(|member| (&*member.key, member)));
            out.push('{');
            for (key, member) in sorted {
                separate(out);
                out.push_str(&quoted(member.text, key));
                out.push(':');
                write(&member.value, out);
            }
            out.push('}');
        }
        Children::None => {
            let text = match node.string() {
                Some(content) => Some(quoted(node.text, &content)),
                None => plain_number(node.text)
                    .map(Cow::from)
                    .or_else(|| number(node.text).map(Cow::from)),
            };
            out.push_str(text.as_deref().unwrap_or(node.text));
        }
    }
}

/// Returns a string, given as it was written and decoded.
fn quoted<'t>(written: &'t str, content: &str) -> Cow<'t, str> {
    if !written.contains('\\') {
        return written.into();
    }
    serde_json::to_string(content).expect("strings always serialize").into()
}

/// Does the work of [`number`] without allocating, for a short number that has no exponent and isn't zero.
fn plain_number(text: &str) -> Option<&str> {
    let is_plain = text.len() <= PADDING_ZEROS_MAX
        && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'.'))
        && text.bytes().any(|byte| matches!(byte, b'1'..=b'9'));
    let has_fraction = text.contains('.');
    is_plain
        .then(|| if has_fraction { text.trim_end_matches('0').trim_end_matches('.') } else { text })
}

/// Returns a number in plain decimal notation without redundant zeros. Returns `None` for other values, and if the
/// exponent doesn't fit in 32 bits.
fn number(text: &str) -> Option<String> {
    let (sign, text) = text.strip_prefix('-').map_or(("", text), |rest| ("-", rest));
    if !text.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = format!("{whole}{fraction}");
    let trimmed = all.trim_end_matches('0');
    let digits = trimmed.trim_start_matches('0');
    if digits.is_empty() {
        return Some("0".to_owned());
    }
    // The value is `digits` times ten to the power of `exponent`.
    let exponent = i64::from(exponent.parse::<i32>().ok()?) + i64::try_from(whole.len()).ok()?
        - i64::try_from(trimmed.len()).ok()?;
    let shift = usize::try_from(exponent.unsigned_abs()).ok()?;
    let zeros = if exponent < 0 { shift.saturating_sub(digits.len()) } else { shift };
    Some(if zeros > PADDING_ZEROS_MAX {
        format!("{sign}{digits}e{exponent}")
    } else if exponent >= 0 {
        format!("{sign}{digits}{}", "0".repeat(zeros))
    } else if shift >= digits.len() {
        format!("{sign}0.{}{digits}", "0".repeat(zeros))
    } else {
        let (whole, fraction) = digits.split_at(digits.len() - shift);
        format!("{sign}{whole}.{fraction}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn the_shortcut_for_plain_numbers_changes_no_result(text in r"-?(0|[19][019]{0,35})(\.[001]{1,36})?") {
            if let Some(plain) = plain_number(&text) {
                assert_eq!(Some(plain), number(&text).as_deref());
            }
        }
    }
}
