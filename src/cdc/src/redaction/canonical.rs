//! The canonical form of JSON, which is the same for all texts that have the same value.
//!
//! It has no whitespace, sorts keys by their UTF-8 bytes, keeps the last of duplicate keys, and uses the shortest
//! string escapes. Unlike in RFC 8785, numbers keep all their digits. Consumers store hashes of this form, so it
//! must never change.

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
            sorted.extend(members.iter().map(|member| (&*member.key, &member.value)));
            out.push('{');
            for (key, value) in sorted {
                separate(out);
                out.push_str(&quoted(key));
                out.push(':');
                write(value, out);
            }
            out.push('}');
        }
        Children::None => {
            let text = node.string().map(|text| quoted(&text)).or_else(|| number(node.text));
            out.push_str(text.as_deref().unwrap_or(node.text));
        }
    }
}

fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("strings always serialize")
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
