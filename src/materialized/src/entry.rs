//! The values of an object, and the slots that hold them.

use automerge::legacy::OpId;
use automerge::{ObjType, ScalarValue};

/// Approximate memory of a value, without its key and its payload.
pub(crate) const ENTRY_BYTES: usize = 112;
/// The character that represents anything but a string in a text.
const PLACEHOLDER: &str = "\u{fffc}";

/// The type of an object. A table is a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Map,
    List,
    Text,
}

impl From<ObjType> for Kind {
    fn from(kind: ObjType) -> Self {
        match kind {
            ObjType::Map | ObjType::Table => Self::Map,
            ObjType::List => Self::List,
            ObjType::Text => Self::Text,
        }
    }
}

/// A location in an object that holds values.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Slot {
    Key(String),
    /// The element that this operation inserted.
    Element(OpId),
}

/// What an operation wrote.
#[derive(Clone, Debug)]
pub(crate) enum Content {
    Scalar(ScalarValue),
    /// An object, whose ID is that of the operation.
    Object(Kind),
}

/// A value that no operation has overwritten.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) id: OpId,
    pub(crate) content: Content,
}

impl Entry {
    /// Returns the value as part of a text.
    pub(crate) fn as_text(&self) -> &str {
        match &self.content {
            Content::Scalar(ScalarValue::Str(text)) => text,
            _ => PLACEHOLDER,
        }
    }

    /// Returns the current value if this is a counter.
    pub(crate) fn as_counter(&self) -> Option<i64> {
        match &self.content {
            Content::Scalar(ScalarValue::Counter(counter)) => Some(counter.into()),
            _ => None,
        }
    }

    /// Adds to a counter. Returns `false` for any other value.
    pub(crate) fn increment(&mut self, by: i64) -> bool {
        let Some(count) = self.as_counter() else { return false };
        self.content = Content::Scalar(ScalarValue::counter(count.wrapping_add(by)));
        true
    }

    pub(crate) fn bytes(&self, slot: &Slot) -> usize {
        let key = if let Slot::Key(key) = slot { key.len() } else { 0 };
        let payload = if let Content::Scalar(value) = &self.content { payload(value) } else { 0 };
        ENTRY_BYTES + key + payload
    }
}

pub(crate) fn payload(value: &ScalarValue) -> usize {
    match value {
        ScalarValue::Str(text) => text.len(),
        ScalarValue::Bytes(bytes) | ScalarValue::Unknown { bytes, .. } => bytes.len(),
        _ => 0,
    }
}
