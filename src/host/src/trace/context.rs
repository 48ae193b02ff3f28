//! The identity of a span, and its `traceparent` form. (W3C Trace Context §3.2)

use std::fmt;

use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};

/// The length of a version 00 `traceparent`, and the minimum length of later versions.
const TRACEPARENT_BYTES: usize = 55;

/// Identifies a span. `Display` writes it as a `traceparent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TraceContext {
    trace_id: TraceId,
    span_id: SpanId,
    is_sampled: bool,
    is_remote: bool,
}

impl TraceContext {
    /// Parses a `traceparent`. Returns `None` if it is malformed.
    pub fn parse(traceparent: &[u8]) -> Option<Self> {
        let (known, rest) = traceparent.trim_ascii().split_at_checked(TRACEPARENT_BYTES)?;
        let mut fields = known.split(|byte| *byte == b'-');
        let mut field = |digits| fields.next().filter(|field| field.len() == digits).and_then(hex);
        let version = field(2)?;
        let trace_id = field(32)?;
        let span_id = field(16)?;
        let flags = field(2)?;
        // Later versions may append fields.
        let is_complete = rest.is_empty() || (version > 0 && rest.starts_with(b"-"));
        (is_complete && version != 0xff && trace_id != 0 && span_id != 0).then_some(Self {
            trace_id: trace_id.into(),
            span_id: u64::try_from(span_id).ok()?.into(),
            is_sampled: flags & 1 == 1,
            is_remote: true,
        })
    }

    /// Returns the ID of the whole trace, which displays as 32 hex digits.
    pub fn trace_id(&self) -> TraceId {
        self.trace_id
    }

    /// Returns the ID of the span, which displays as 16 hex digits.
    pub fn span_id(&self) -> SpanId {
        self.span_id
    }

    /// Returns whether the span is exported.
    pub fn is_sampled(&self) -> bool {
        self.is_sampled
    }

    pub(super) fn of(span: &SpanContext) -> Option<Self> {
        span.is_valid().then(|| Self {
            trace_id: span.trace_id(),
            span_id: span.span_id(),
            is_sampled: span.is_sampled(),
            is_remote: false,
        })
    }

    pub(super) fn span_context(self) -> SpanContext {
        let flags = TraceFlags::default().with_sampled(self.is_sampled);
        SpanContext::new(self.trace_id, self.span_id, flags, self.is_remote, TraceState::NONE)
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{}-{}-{:02x}", self.trace_id, self.span_id, u8::from(self.is_sampled))
    }
}

/// Parses up to 32 lowercase hex digits. `from_str_radix` would also accept uppercase digits and a sign.
fn hex(digits: &[u8]) -> Option<u128> {
    digits.iter().try_fold(0, |number: u128, digit| {
        let value = char::from(*digit).to_digit(16).filter(|_| !digit.is_ascii_uppercase())?;
        Some(number << 4 | u128::from(value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "00-0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7-01";

    fn parsed(text: &str) -> Option<String> {
        TraceContext::parse(text.as_bytes()).map(|context| context.to_string())
    }

    #[test]
    fn later_versions_and_unknown_flags_are_accepted() {
        let later = VALID.replacen("00", "cc", 1);
        for text in [VALID, &format!(" {VALID}\t"), &later, &format!("{later}-more")] {
            assert_eq!(parsed(text).as_deref(), Some(VALID), "{text}");
        }
        assert_eq!(parsed(&VALID.replace("-01", "-03")).as_deref(), Some(VALID));
        assert_eq!(parsed(&VALID.replace("-01", "-02")), Some(VALID.replace("-01", "-00")));
    }

    #[test]
    fn malformed_values_are_rejected() {
        for text in [
            String::new(),
            format!("{VALID}-more"),
            format!("{VALID},{VALID}"),
            VALID.replacen("00", "cc", 1) + "more",
            VALID.replacen("00", "ff", 1),
            VALID.replace("0af7651916cd43dd8448eb211c80319c", &"0".repeat(32)),
            VALID.replace("00f067aa0ba902b7", &"0".repeat(16)),
        ] {
            assert_eq!(parsed(&text), None, "{text}");
        }
    }

    #[test]
    fn only_lowercase_hex_digits_may_replace_a_digit() {
        for (at, original) in VALID.bytes().enumerate() {
            assert_eq!(TraceContext::parse(&VALID.as_bytes()[..at]), None);
            for byte in 0..=u8::MAX {
                let mut text = VALID.as_bytes().to_vec();
                text[at] = byte;
                let is_valid = match original {
                    b'-' => byte == b'-',
                    _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
                };
                assert_eq!(TraceContext::parse(&text).is_some(), is_valid, "{byte} at {at}");
            }
        }
    }
}
