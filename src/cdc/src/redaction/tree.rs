//! A JSON tree that borrows its source text, so numbers keep their digits and objects keep duplicate keys.
//!
//! Nested `RawValue`s would do the same, but they scan the text once per level.

use std::borrow::Cow;

use serde::de::IgnoredAny;

/// Maximum nesting depth, which bounds recursion. Deeper text doesn't parse. Documents have at most
/// [`JSON_DEPTH_MAX`](peat_gateway_mesh::json::JSON_DEPTH_MAX) levels, and events add a few.
pub(super) const DEPTH_MAX: usize = 128;

/// A JSON value.
pub(crate) struct Node<'j> {
    /// The value as written.
    pub(crate) text: &'j str,
    pub(super) children: Children<'j>,
}

/// The values inside a [`Node`].
pub(super) enum Children<'j> {
    None,
    Array(Vec<Node<'j>>),
    Object(Vec<Member<'j>>),
}

/// One key of an object, with its value.
pub(super) struct Member<'j> {
    /// The key as written, including its quotes.
    pub(super) text: &'j str,
    /// The key with its escapes decoded.
    pub(super) key: Cow<'j, str>,
    pub(super) value: Node<'j>,
}

impl<'j> Node<'j> {
    /// Parses JSON text in linear time. Returns `None` if it is invalid or too deep.
    pub(crate) fn parse(json: &'j [u8]) -> Option<Self> {
        let text = str::from_utf8(json).ok()?;
        serde_json::from_str::<IgnoredAny>(text).ok()?;
        Scanner { text, at: 0 }.value(DEPTH_MAX)
    }

    /// Returns an object's value for a key. Of duplicate keys, the last one counts.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        Some(&self.members()?.iter().rfind(|member| member.key == key)?.value)
    }

    /// Returns a string's decoded content.
    pub(crate) fn string(&self) -> Option<Cow<'j, str>> {
        let inner = self.text.strip_prefix('"')?.strip_suffix('"')?;
        if inner.contains('\\') {
            return serde_json::from_str(self.text).ok().map(Cow::Owned);
        }
        Some(Cow::Borrowed(inner))
    }

    /// Whether the value is `null`.
    pub(crate) fn is_null(&self) -> bool {
        self.text == "null"
    }

    pub(super) fn items(&self) -> Option<&[Self]> {
        if let Children::Array(items) = &self.children { Some(items) } else { None }
    }

    pub(super) fn members(&self) -> Option<&[Member<'j>]> {
        if let Children::Object(members) = &self.children { Some(members) } else { None }
    }
}

/// Splits text that is known to be valid JSON.
struct Scanner<'j> {
    text: &'j str,
    at: usize,
}

impl<'j> Scanner<'j> {
    fn value(&mut self, depth_left: usize) -> Option<Node<'j>> {
        let first = self.next_token()?;
        let start = self.at;
        self.at += 1;
        let children = match first {
            b'[' => Children::Array(self.items(depth_left.checked_sub(1)?)?),
            b'{' => Children::Object(self.members(depth_left.checked_sub(1)?)?),
            b'"' => {
                while self.byte()? != b'"' {
                    self.at += if self.byte()? == b'\\' { 2 } else { 1 };
                }
                self.at += 1;
                Children::None
            }
            _ => {
                self.skip(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
                Children::None
            }
        };
        Some(Node { text: self.text.get(start..self.at)?, children })
    }

    fn items(&mut self, depth_left: usize) -> Option<Vec<Node<'j>>> {
        let mut items = Vec::new();
        while self.next_token()? != b']' {
            items.push(self.value(depth_left)?);
        }
        self.at += 1;
        Some(items)
    }

    fn members(&mut self, depth_left: usize) -> Option<Vec<Member<'j>>> {
        let mut members = Vec::new();
        while self.next_token()? != b'}' {
            let key = self.value(0)?;
            members.push(Member {
                text: key.text,
                key: key.string()?,
                value: self.value(depth_left)?,
            });
        }
        self.at += 1;
        Some(members)
    }

    /// Skips whitespace and separators, and returns the first byte of the next token.
    fn next_token(&mut self) -> Option<u8> {
        self.skip(|byte| byte.is_ascii_whitespace() || b",:".contains(&byte));
        self.byte()
    }

    fn skip(&mut self, is_skipped: impl Fn(u8) -> bool) {
        while self.byte().is_some_and(&is_skipped) {
            self.at += 1;
        }
    }

    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }
}

/// Appends a comma, unless `out` ends at the start of an array or object.
pub(super) fn separate(out: &mut String) {
    if !out.ends_with(['[', '{']) {
        out.push(',');
    }
}
