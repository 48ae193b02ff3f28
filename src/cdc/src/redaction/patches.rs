//! Redacts patches, so that replaying them yields the redacted document.
//!
//! | A patch's path is | The patch is |
//! |---|---|
//! | above or beside a redacted field | kept, with its values redacted |
//! | at or below a dropped field | removed |
//! | at or below a hashed field | removed, unless it deletes the field. A `put` of the new hash is appended. |
//!
//! Marks are always removed. A hash can't be computed from the patches, because they build a text, list or map
//! in several steps.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::Redactor;
use super::encoded::is_wrapped_text;
use super::fields::{Position, Rule};
use super::tree::{Children, DEPTH_MAX, Node, separate};

/// The actions whose format is known. Any other might carry content in a field that isn't redacted.
const ACTIONS: [&str; 7] =
    ["put", "delete", "insert", "splice_text", "increment", "conflict", "mark"];
/// Maximum size in bytes of the appended puts, each of which repeats its path. Beyond it, one put of the whole
/// document is appended instead.
const APPENDED_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Step<'j> {
    Key(Cow<'j, str>),
    Index(usize),
}

/// A trie of the paths at which hashes are out of date.
#[derive(Default)]
struct Stale<'j> {
    /// Whether all hashes at or below this path are out of date.
    is_whole: bool,
    below: BTreeMap<Step<'j>, Stale<'j>>,
}

impl<'j> Stale<'j> {
    fn insert(&mut self, path: &[Step<'j>]) {
        // A deeper value isn't part of the document's JSON.
        if path.len() <= DEPTH_MAX {
            let end = path.iter().fold(self, |at, step| at.below.entry(step.clone()).or_default());
            end.is_whole = true;
        }
    }

    /// Records that the elements of a list have moved, which invalidates the indexes recorded for it so far.
    fn shift(&mut self, list: &[Step<'j>]) {
        if let Some(list) = list.iter().try_fold(self, |at, step| at.below.get_mut(step)) {
            list.is_whole |= !list.below.is_empty();
        }
    }

    fn descend(&self, step: &Step<'j>) -> Option<&Self> {
        if self.is_whole { Some(self) } else { self.below.get(step) }
    }
}

impl Redactor {
    /// Returns redacted patches. `after` is the unredacted document after the change. Patches that can't be parsed
    /// are replaced by a put of the whole redacted document.
    pub(crate) fn patches(&self, patches: &[u8], after: &[u8]) -> Vec<u8> {
        let mut out = self.rewrite(patches, after).unwrap_or_else(|| {
            let mut out = String::from("[");
            if let Some(after) = Node::parse(after) {
                self.put_document(&after, &mut out);
            }
            out
        });
        out.push(']');
        out.into_bytes()
    }

    /// Returns the array of redacted patches without its closing bracket.
    fn rewrite(&self, patches: &[u8], after: &[u8]) -> Option<String> {
        let mut out = String::from("[");
        let mut stale = Stale::default();
        for patch in Node::parse(patches)?.items()? {
            self.write_patch(patch, &mut stale, &mut out)?;
        }
        if (stale.is_whole || !stale.below.is_empty())
            && let Some(after) = Node::parse(after)
        {
            let kept_bytes = out.len();
            let mut puts = HashPuts {
                redactor: self,
                path: String::from("["),
                out: &mut out,
                bytes_max: kept_bytes + APPENDED_BYTES_MAX,
            };
            if puts.visit(&after, self.fields.root(), &stale).is_none() {
                out.truncate(kept_bytes);
                self.put_document(&after, &mut out);
            }
        }
        Some(out)
    }

    /// Writes what remains of one patch. Returns `None` if it is malformed, or can't be redacted on its own.
    fn write_patch<'j>(
        &self,
        patch: &Node<'j>,
        stale: &mut Stale<'j>,
        out: &mut String,
    ) -> Option<()> {
        let action = patch.get("action")?.string().filter(|action| ACTIONS.contains(&&**action))?;
        // Automerge 0.12 merges consecutive marks of different texts into the first text's patch, so a mark's value
        // may come from a redacted field whatever its path. Marks aren't part of the document's JSON.
        if action == "mark" {
            return Some(());
        }
        let step = |step: &Node<'j>| {
            step.string().map(Step::Key).or_else(|| step.text.parse().ok().map(Step::Index))
        };
        let path: Vec<Step<'j>> =
            patch.get("path")?.items()?.iter().map(step).collect::<Option<_>>()?;
        if let [Step::Key(key)] = path.as_slice()
            && let Some(value) = patch.get("value")
            && is_wrapped_text(key, value)
        {
            return None;
        }
        let mut position = self.fields.root();
        for (at, step) in path.iter().enumerate() {
            let Step::Key(key) = step else { continue };
            match self.fields.rule(position, key) {
                Rule::Descend(below) => position = below,
                Rule::Hash if action == "delete" && at + 1 == path.len() => {}
                Rule::Hash if action != "conflict" => {
                    stale.insert(&path[..=at]);
                    return Some(());
                }
                Rule::Hash | Rule::Drop => return Some(()),
            }
        }
        // Above a kept field, a text is delivered as null, so its patches wouldn't apply.
        if position.is_restricted
            && !(matches!(path.last(), None | Some(Step::Key(_)))
                && ["put", "delete"].contains(&&*action))
        {
            return None;
        }
        if matches!(&*action, "insert" | "delete")
            && let [list @ .., Step::Index(_)] = path.as_slice()
        {
            stale.shift(list);
        }
        separate(out);
        self.write_envelope(patch.members()?, &["value", "values"], position, out);
        Some(())
    }

    fn put_document(&self, document: &Node<'_>, out: &mut String) {
        separate(out);
        out.push_str(r#"{"action":"put","path":[],"value":"#);
        self.write(document, self.fields.root(), out);
        out.push('}');
    }
}

/// Appends a put for each stale hash of a document.
struct HashPuts<'r> {
    redactor: &'r Redactor,
    /// The JSON array of the visited value's path, without its closing bracket.
    path: String,
    out: &'r mut String,
    bytes_max: usize,
}

impl HashPuts<'_> {
    /// Returns `None` as soon as the output exceeds `bytes_max`.
    fn visit<'j>(&mut self, node: &Node<'j>, position: Position, stale: &Stale<'j>) -> Option<()> {
        let parent_bytes = self.path.len();
        match &node.children {
            Children::Array(items) if !position.is_clear() => {
                for (index, item) in items.iter().enumerate() {
                    let Some(stale) = stale.descend(&Step::Index(index)) else { continue };
                    self.enter(parent_bytes, &index.to_string());
                    self.visit(item, position, stale)?;
                }
            }
            Children::Object(members) if !position.is_clear() => {
                for member in members {
                    let Some(stale) = stale.descend(&Step::Key(member.key.clone())) else {
                        continue;
                    };
                    self.enter(parent_bytes, member.text);
                    match self.redactor.fields.rule(position, &member.key) {
                        Rule::Drop => {}
                        Rule::Hash => self.put(&member.value)?,
                        Rule::Descend(below) => self.visit(&member.value, below, stale)?,
                    }
                }
            }
            _ => {}
        }
        Some(())
    }

    fn enter(&mut self, parent_bytes: usize, step: &str) {
        self.path.truncate(parent_bytes);
        separate(&mut self.path);
        self.path.push_str(step);
    }

    fn put(&mut self, value: &Node<'_>) -> Option<()> {
        separate(self.out);
        self.out.extend([r#"{"action":"put","path":"#, &self.path, r#"],"value":"#]);
        self.redactor.write_hash(value, self.out);
        self.out.push('}');
        (self.out.len() <= self.bytes_max).then_some(())
    }
}
