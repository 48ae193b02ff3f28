//! Finds content in which a redacted field may be present but can't be removed, so that it is withheld.
//!
//! A field's path is written for one layout of a document, and a sink's decoding decides which layout it delivers.
//!
//! | Content | Withheld |
//! |---|---|
//! | A wrapper whose text isn't valid JSON, or an encrypted value | The document |
//! | JSON in a string or in bytes that a path leads into, and that mentions the field | That value |
//! | An attachment record from before peat-protocol rc.9, if a path matches in its other layout | The document |

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::{decode, json, value_wrapper};

use super::Redactor;
use super::fields::{Position, Rule};
use super::tree::{Children, Member, Node};

/// How an encrypted value starts, in any version of the format.
const ENCRYPTED_PREFIX: &str = "ENC:v";
/// An attachment record with one of these fields gets another layout when it is decoded.
const LEGACY_KEYS: [&str; 2] = ["data", "distribution_id"];
/// The field that both layouts of an attachment record have.
const STATUSES: &str = "node_statuses";

impl Redactor {
    /// Whether part of a document is withheld because it is encoded.
    pub(crate) fn withholds(&self, json: &[u8]) -> bool {
        let is_opaque = |node: &Node<'_>, position| self.is_opaque(node, position);
        Node::parse(json).is_some_and(|root| self.any(&root, self.fields.root(), false, &is_opaque))
    }

    /// Whether a field is redacted in the layout of a record that the sink doesn't deliver, and has another path in the
    /// one that it delivers.
    pub(crate) fn misses_moved_field(
        &self,
        collection: &str,
        stored: &[u8],
        decodes: bool,
    ) -> bool {
        let is_legacy = |root: &Node<'_>| LEGACY_KEYS.iter().any(|key| root.get(key).is_some());
        let Some(decoded) = decode::record(collection, stored) else { return false };
        let Some(stored) = Node::parse(stored) else { return false };
        let Some(decoded) = Node::parse(decoded.as_bytes()) else { return false };
        if !is_legacy(&stored) || is_legacy(&decoded) {
            return false;
        }
        let other = if decodes { &stored } else { &decoded };
        let root = self.fields.root();
        let is_opaque = |node: &Node<'_>, position| self.is_opaque(node, position);
        let mut members = other.members().unwrap_or_default().iter();
        members.any(|member| {
            // Decoding moves statuses to this field, and never away from it.
            let stays = member.key == STATUSES && (decodes || stored.get("data").is_none());
            !stays && self.any_in(member, root, true, &is_opaque)
        })
    }

    /// Whether a value may contain a redacted field in a form that can't be searched.
    pub(super) fn is_opaque(&self, node: &Node<'_>, position: Position) -> bool {
        match &node.children {
            Children::Object(members) if position.is_root() => {
                is_broken_wrapper(members) || (self.fields.hides(position) && is_encrypted(node))
            }
            Children::None if self.fields.hides(position) => node.string().is_some_and(|text| {
                let may_contain = |text: &str| opens(text) && self.fields.may_be_in(position, text);
                may_contain(&text) || of_bytes(&text).is_some_and(|text| may_contain(&text))
            }),
            _ => false,
        }
    }

    /// Whether `test` holds for any value that a path leads to or through. With `counts_matches`, a dropped or hashed
    /// value counts too.
    fn any(
        &self,
        node: &Node<'_>,
        position: Position,
        counts_matches: bool,
        test: Test<'_>,
    ) -> bool {
        test(node, position)
            || (self.fields.hides(position)
                && match &node.children {
                    Children::None => false,
                    Children::Array(items) => {
                        items.iter().any(|item| self.any(item, position, counts_matches, test))
                    }
                    Children::Object(members) => members
                        .iter()
                        .any(|member| self.any_in(member, position, counts_matches, test)),
                })
    }

    fn any_in(
        &self,
        member: &Member<'_>,
        position: Position,
        counts_matches: bool,
        test: Test<'_>,
    ) -> bool {
        // What a list of kept fields omits doesn't count: such a list can't let anything through by accident.
        let position = position.restricted_if(!counts_matches);
        match self.fields.rule(position, &member.key) {
            Rule::Drop | Rule::Hash => counts_matches,
            Rule::Descend(below) => self.any(&member.value, below, counts_matches, test),
        }
    }
}

type Test<'t> = &'t dyn Fn(&Node<'_>, Position) -> bool;

fn is_encrypted(document: &Node<'_>) -> bool {
    let value = document.get(value_wrapper::KEY).and_then(Node::string);
    value.is_some_and(|text| text.starts_with(ENCRYPTED_PREFIX))
}

/// Whether an object is a wrapper that is still closed, because its content isn't valid JSON: it has `NaN`, for
/// example.
fn is_broken_wrapper(members: &[Member<'_>]) -> bool {
    let mut content = members.iter().filter(|member| !json::DELETION_KEYS.contains(&&*member.key));
    matches!((content.next(), content.next()), (Some(only), None) if is_wrapped_text(&only.key, &only.value))
}

/// Whether a wrapper's field holds what was meant as a JSON object or array.
pub(super) fn is_wrapped_text(key: &str, value: &Node<'_>) -> bool {
    value.string().is_some_and(|text| match key {
        value_wrapper::KEY => opens(&text),
        json::WRAPPING_KEY => of_bytes(&text).is_some_and(|text| opens(&text)),
        _ => false,
    })
}

/// Whether text starts like a JSON object or array, or like one that is quoted once more.
fn opens(text: &str) -> bool {
    let text = text.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    text.trim_start_matches(['"', '\\']).starts_with(['{', '['])
}

/// Returns the text in bytes, which a document's JSON shows in base64.
fn of_bytes(text: &str) -> Option<String> {
    STANDARD.decode(text).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}
