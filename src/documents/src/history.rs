//! A document's change history. It is read from the document itself, so it survives journal trimming and
//! compaction. Only the organization's history retention shortens it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use automerge::legacy::{Key, ObjectId, Op};
use automerge::{ActorId, Automerge, Change, ChangeHash, ROOT, ReadDoc};
use peat_gateway_api_types::{ChangeOrigin, DocumentChange};
use peat_gateway_materialized::{ApplyError, State};
use peat_gateway_mesh::{json, patches};
use peat_gateway_state::ids::{Hash32, PublicKey};
use peat_gateway_state::{Reader, query};
use serde_json::value::RawValue;

use super::change_index::ChangeIndex;
use super::error::REPLAY_CHANGES_MAX;
use super::timeline::Timeline;
use super::{Error, LoadedDocument, texts};

/// Total patch size in bytes at which a page is cut short.
const PAGE_BYTES: usize = 4 << 20;
/// Maximum number of changes that a replay returns for later pages, and the size of their patches.
const AHEAD_CHANGES_MAX: usize = 100_000;
const AHEAD_BYTES_MAX: usize = 24 << 20;
/// A change's approximate memory without its patches.
const CHANGE_BYTES: usize = 640;
/// Time after which a page is cut short. Computing each change's patches takes a pass over the document.
const PAGE_TIME: Duration = Duration::from_secs(2);
/// Maximum size of one replayed change's patches. Beyond it, they are a `put` of the whole content.
const PATCHES_BYTES_MAX: usize = 64 << 20;

/// Consecutive changes of a document, newest first.
#[derive(Debug)]
pub struct ChangePage {
    /// The changes.
    pub items: Vec<DocumentChange>,
    /// Whether earlier changes are retained.
    pub more: bool,
}

impl ChangePage {
    /// Shortens this to one page of up to `limit` changes, and returns the others if there are any.
    pub fn split_off(&mut self, limit: usize) -> Option<Self> {
        let mut count = 0;
        let mut bytes = 0;
        while count < limit
            && bytes < PAGE_BYTES
            && let Some(change) = self.items.get(count)
        {
            bytes += change.patches.get().len();
            count += 1;
        }
        let page = self.items.drain(..count).collect();
        let rest = Self { items: std::mem::replace(&mut self.items, page), more: self.more };
        self.more |= !rest.items.is_empty();
        (!rest.items.is_empty()).then_some(rest)
    }

    /// Returns the approximate memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.items.iter().map(|change| CHANGE_BYTES + change.patches.get().len()).sum()
    }
}

impl LoadedDocument<'_> {
    /// Returns a text that stays the same only while the changes keep their numbers, and aren't erased.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn history_id(&self) -> Result<String, Error> {
        let Self { reader, org, app, key, record, trimmed_changes, .. } = self;
        let mesh_id = query::formation(*reader, org, app)?.map(|formation| formation.mesh_id);
        let erased_at = query::erased_document(*reader, org, app, key)?.map(|erased| erased.index);
        let roots = match &self.state {
            State::Materialized(document) => document.roots(),
            State::Automerge(_) => &[],
        };
        let base = record.base_sequence;
        Ok(format!(
            "{org}/{app} {mesh_id:?} {key:?} {erased_at:?} {roots:?} {base} {trimmed_changes}"
        ))
    }

    /// Returns up to `limit` changes with numbers less than `before`, or up to `ahead` if that takes a replay from the
    /// start of the history.
    ///
    /// # Errors
    /// The changes are too far from a checkpoint.
    pub fn page(
        &self,
        before: Option<usize>,
        limit: usize,
        ahead: usize,
    ) -> Result<ChangePage, Error> {
        let last = before.unwrap_or(usize::MAX).saturating_sub(1).min(self.change_count());
        let items = match &self.state {
            State::Automerge(document) => self.changes(document, last, limit)?,
            State::Materialized(_) if last <= self.trimmed_changes => Vec::new(),
            State::Materialized(_) => self.replayed_changes(last, limit, ahead)?,
        };
        let more = items.last().is_some_and(|oldest| oldest.number > self.trimmed_changes + 1);
        Ok(ChangePage { items, more })
    }

    /// Returns up to `limit` changes, from the number `last` backward.
    fn changes(
        &self,
        document: &Automerge,
        last: usize,
        limit: usize,
    ) -> Result<Vec<DocumentChange>, Error> {
        let mut all = document.get_changes_meta(&[]);
        all.truncate(last);
        let mut heads = BTreeSet::new();
        let mut wanted = VecDeque::new();
        for (number, change) in (1..).zip(&all) {
            for dep in &change.deps {
                heads.remove(dep);
            }
            heads.insert(change.hash);
            if number + limit > all.len() {
                wanted.push_front((number, change, texts(&heads)));
            }
        }
        let stored_in = self.state.stored_in();
        let mut page = Vec::new();
        let mut bytes = 0;
        let began = Instant::now();
        for (number, change, heads) in wanted {
            let patches = match stored_in
                .and_then(|field| wrapped_at(document, field, &[change.hash]))
            {
                Some((content, writer)) if writer == change.hash => {
                    patches::replacing(&content, stored_in, "[]")
                }
                _ => patches::of_document(document, &document.diff(&change.deps, &[change.hash])),
            };
            bytes += patches.len();
            page.push(DocumentChange {
                number,
                origin: self.origin(change.hash, &change.actor)?,
                message: change.message.as_deref().map(str::to_owned),
                deps: texts(&change.deps),
                heads,
                patches: RawValue::from_string(patches).map_err(Error::internal)?,
            });
            if bytes >= PAGE_BYTES || began.elapsed() >= PAGE_TIME {
                break;
            }
        }
        Ok(page)
    }

    /// Like [`LoadedDocument::changes`], for a materialized document. A change's patches apply to the merge of all
    /// lower-numbered changes, as in the journal.
    fn replayed_changes(
        &self,
        last: usize,
        mut limit: usize,
        ahead: usize,
    ) -> Result<Vec<DocumentChange>, Error> {
        let timeline = self.timeline_of_page(last, limit)?;
        let mut bytes_max = PAGE_BYTES;
        let mut index = None;
        if ahead > limit && timeline.skipped == self.trimmed_changes {
            limit = ahead.min(AHEAD_CHANGES_MAX);
            bytes_max = AHEAD_BYTES_MAX;
            index = Some(ChangeIndex::read(self)?);
        }
        let reader = index.as_ref().map_or(self.reader, |index| index as &dyn Reader);
        let mut names = BTreeMap::new();
        let mut document = timeline.start()?;
        let stored_in = self.state.stored_in();
        let mut page = VecDeque::new();
        let mut bytes = 0;
        let mut number = timeline.skipped;
        timeline.for_each(|change| {
            number += 1;
            if number + limit <= last {
                return document.apply(&change).map(|()| true).map_err(Error::internal);
            }
            let applied = document.apply_with_patches(&change, PATCHES_BYTES_MAX);
            let patches = match (applied, stored_in.and_then(|field| wrapped_by(&change, field))) {
                (Err(error @ ApplyError::Invalid(_)), _) => return Err(Error::internal(error)),
                (_, Some(content)) => patches::replacing(&content, stored_in, "[]"),
                (Ok(patches), None) => patches,
                (Err(_), None) => patches::replacing(&document.to_json().to_string(), None, "[]"),
            };
            bytes += patches.len();
            page.push_front(DocumentChange {
                number,
                origin: self.origin_in(reader, &mut names, change.hash(), change.actor_id())?,
                message: change.message().map(str::to_owned),
                deps: texts(change.deps()),
                heads: texts(document.heads().iter().map(|head| head.hash)),
                patches: RawValue::from_string(patches).map_err(Error::internal)?,
            });
            while let Some(oldest) = page.back().map(|oldest| oldest.patches.get().len())
                && bytes - oldest >= bytes_max
            {
                bytes -= oldest;
                page.pop_back();
            }
            Ok(number < last)
        })?;
        Ok(page.into())
    }

    /// Returns the shortest timeline that contains a page, or at least its newest changes.
    fn timeline_of_page(&self, last: usize, limit: usize) -> Result<Timeline<'_>, Error> {
        let is_too_long = last - self.trimmed_changes > REPLAY_CHANGES_MAX;
        match self.since_checkpoint()?.filter(|recent| recent.skipped < last) {
            Some(recent) if is_too_long || last - recent.skipped >= limit => Ok(recent),
            _ if is_too_long => Err(Error::HistoryTooLong),
            _ => self.since_base(),
        }
    }

    pub(super) fn origin(&self, hash: ChangeHash, actor: &ActorId) -> Result<ChangeOrigin, Error> {
        self.origin_in(self.reader, &mut BTreeMap::new(), hash, actor)
    }

    /// `names` remembers the senders' names.
    fn origin_in(
        &self,
        reader: &dyn Reader,
        names: &mut BTreeMap<PublicKey, String>,
        hash: ChangeHash,
        actor: &ActorId,
    ) -> Result<ChangeOrigin, Error> {
        let org = &self.org;
        let app = &self.app;
        let arrival = query::arrival(reader, (org, app), &self.key, &Hash32(hash.0))?;
        let sender = arrival.map(|arrival| arrival.sender);
        if let Some(sender) = sender.filter(|sender| !names.contains_key(sender)) {
            names.insert(sender, query::device_name(reader, org, app, &sender)?);
        }
        let received_from = sender.and_then(|sender| names.get(&sender).cloned());
        Ok(ChangeOrigin {
            hash: hash.to_string(),
            actor_id: actor.to_hex_string(),
            received_from,
            observed_at: arrival.map(|arrival| arrival.at),
        })
    }
}

/// Returns the JSON text that a wrapped document held at these heads, and the change that wrote that JSON.
pub(super) fn wrapped_at(
    document: &Automerge,
    field: &str,
    heads: &[ChangeHash],
) -> Option<(String, ChangeHash)> {
    let (value, id) = document.get_at(ROOT, field, heads).ok()??;
    Some((json::text_in(wrapped_bytes(&value)?)?, document.hash_for_opid(&id)?))
}

/// Returns the JSON text that a change wrote to a wrapper's field.
fn wrapped_by(change: &Change, field: &str) -> Option<String> {
    let writes = |one: &Op| one.obj == ObjectId::Root && one.key == Key::Map(field.into());
    let value = change.decode().operations.into_iter().rfind(writes)?.primitive_value()?;
    json::text_in(wrapped_bytes(&value.into())?)
}

/// Returns the JSON text in a wrapper's field: peat-protocol stores bytes, and peat-node a string.
pub(super) fn wrapped_bytes<'v>(value: &'v automerge::Value<'_>) -> Option<&'v [u8]> {
    value.as_bytes().or_else(|| value.as_str().map(str::as_bytes))
}
