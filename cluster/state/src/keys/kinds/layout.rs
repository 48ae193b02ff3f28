//! The layout of a kind's keys, from which they are both built and recognized.

use std::borrow::Cow;

use crate::codec::{Key, take_text};

/// A component of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// An organization's ID.
    Org,
    /// An organization's ID, or the empty text for the platform or the cluster.
    Scope,
    /// A formation's ID.
    App,
    /// Another text that isn't empty, such as a sink's ID or a document's key.
    Id,
    /// A text of hexadecimal digits.
    Hex,
    /// Any text.
    Text,
    /// A text that is this marker, followed by an ID.
    Prefixed(&'static str),
    /// A text that is an ID, followed by this marker.
    Suffixed(&'static str),
    /// A text that is this marker.
    Is(&'static str),
    /// This byte, as a marker.
    Byte(u8),
    /// A lower byte than this.
    ByteBelow(u8),
    /// This many bytes.
    Bytes(usize),
    /// The rest of a key that has several forms.
    Rest,
}

impl Part {
    /// Returns the text that stands for an ID in a key.
    pub(super) fn component(self, id: &str) -> Cow<'_, str> {
        match self {
            Self::Prefixed(marker) => format!("{marker}{id}").into(),
            Self::Suffixed(marker) => format!("{id}{marker}").into(),
            _ => id.into(),
        }
    }

    /// Returns the bytes after this component; `None` if they don't begin with it.
    fn skip(self, key: &[u8]) -> Option<&[u8]> {
        let text = |is_valid: &dyn Fn(&str) -> bool| {
            take_text(key).filter(|(text, _)| is_valid(text)).map(|(_, rest)| rest)
        };
        match self {
            Self::Org | Self::Id => text(&|id| !id.is_empty()),
            Self::Scope | Self::Text => text(&|_| true),
            Self::App => text(&|id| !id.is_empty() && !id.contains('/')),
            Self::Hex => text(&|id| id.bytes().all(|byte| byte.is_ascii_hexdigit())),
            Self::Prefixed(marker) => text(&|text| text.starts_with(marker)),
            Self::Suffixed(marker) => text(&|text| text.ends_with(marker)),
            Self::Is(marker) => text(&|text| text == marker),
            Self::Byte(marker) => key.strip_prefix(&[marker]),
            Self::ByteBelow(end) => key.get(1..).filter(|_| key[0] < end),
            Self::Bytes(count) => key.get(count..),
            Self::Rest => Some(&[]),
        }
    }
}

/// Whether a whole key has a layout.
pub(super) fn matches(layout: &[Part], key: &[u8]) -> bool {
    layout.iter().try_fold(key, |rest, part| part.skip(rest)).is_some_and(<[u8]>::is_empty)
}

/// Builds a key up to the first component that is neither a marker nor a text for which an ID is left.
pub(super) fn prefix(layout: &[Part], ids: &[&str]) -> Key {
    use Part::*;
    let mut key = Key::with_capacity_for(ids);
    let mut ids = ids.iter();
    for part in layout {
        key = match *part {
            Is(marker) => key.text(marker),
            Byte(marker) => key.fixed(&[marker]),
            Org | Scope | App | Id | Hex | Text | Prefixed(_) | Suffixed(_) => match ids.next() {
                Some(id) => key.text(&part.component(id)),
                None => break,
            },
            ByteBelow(_) | Bytes(_) | Rest => break,
        };
    }
    key
}
