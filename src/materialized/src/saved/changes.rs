//! Rebuilds changes from a saved document.

use std::collections::{BTreeMap, HashMap};
use std::num::NonZeroU64;

use automerge::legacy::{ElementId, Key, ObjectId, Op, OpId, OpType};
use automerge::{Change, ChangeHash, ExpandedChange};

use super::history::{History, Summary};
use super::operations::{RawId, RawKey, scan};
use super::{MEMORY_BYTES_MAX, SavedDocument, TOO_MUCH_MEMORY};
use crate::document::Head;
use crate::encoding::utf8;
use crate::error::DecodeError;

/// Approximate memory of an operation or a predecessor while changes are rebuilt, without strings and bytes.
const OPERATION_BYTES: usize = 192;
/// Approximate memory of a change without its operations.
const CHANGE_BYTES: usize = 768;

/// An operation whose predecessors are still being collected.
struct Pending<'a> {
    object: Option<RawId>,
    key: RawKey<'a>,
    insert: bool,
    action: OpType,
    predecessors: Vec<RawId>,
}

impl SavedDocument<'_> {
    /// Returns all changes in causal order, verified against the declared heads.
    ///
    /// # Errors
    /// The document is corrupt or too large, or only `Automerge::load` can rebuild its changes.
    pub fn changes(&self) -> Result<Vec<Change>, DecodeError> {
        self.paced_changes(&|| ())
    }

    /// Like [`SavedDocument::changes`], and calls `pace` for each change and operation.
    pub(crate) fn paced_changes(&self, pace: &dyn Fn()) -> Result<Vec<Change>, DecodeError> {
        self.rebuild(&[], pace)?
            .ok_or(DecodeError::Unsupported("the changes don't match the heads"))
    }

    /// Returns the changes after `heads` in causal order, without rebuilding any earlier change. Their hashes
    /// lead to the declared heads, which proves that they continue exactly this history.
    ///
    /// Returns `None` if the document lacks one of `heads`, or if a new change depends on an earlier change
    /// that isn't among `heads`. Use [`SavedDocument::changes`] in that case.
    ///
    /// # Errors
    /// The document is corrupt or too large.
    pub fn changes_after(&self, heads: &[Head]) -> Result<Option<Vec<Change>>, DecodeError> {
        self.rebuild(heads, &|| ())
    }

    fn rebuild(&self, heads: &[Head], pace: &dyn Fn()) -> Result<Option<Vec<Change>>, DecodeError> {
        let history = History::read(&self.changes, self.actors.len())?;
        let Some(mut hashes) = self.locate(&history, heads) else { return Ok(None) };
        let wanted = history.after(hashes.keys().copied());
        let mut operations = self.collect(&history, &wanted, pace)?;
        let mut changes = Vec::with_capacity(wanted.len());
        for index in wanted {
            pace();
            let deps = history.dependencies(index).iter().map(|other| hashes.get(other).copied());
            let Some(deps) = deps.collect() else { return Ok(None) };
            let change = self.build(&history.changes[index], deps, &mut operations)?;
            hashes.insert(index, change.hash());
            changes.push(change);
        }
        let mut derived: Vec<ChangeHash> =
            history.heads().iter().filter_map(|index| hashes.get(index)).copied().collect();
        derived.sort_unstable();
        Ok((derived == self.heads).then_some(changes))
    }

    /// Returns the hash of the first change of each history in the document, sorted. They aren't verified
    /// against the declared heads.
    ///
    /// # Errors
    /// The document is corrupt or too large.
    pub fn roots(&self) -> Result<Vec<ChangeHash>, DecodeError> {
        self.roots_of(&History::read(&self.changes, self.actors.len())?)
    }

    pub(super) fn roots_of(&self, history: &History<'_>) -> Result<Vec<ChangeHash>, DecodeError> {
        let all = 0..history.changes.len();
        let roots: Vec<usize> =
            all.filter(|index| history.dependencies(*index).is_empty()).collect();
        let mut operations = self.collect(history, &roots, &|| ())?;
        let mut build =
            |index: usize| self.build(&history.changes[index], Vec::new(), &mut operations);
        let hashes = roots.into_iter().map(|index| Ok(build(index)?.hash()));
        let mut hashes: Vec<ChangeHash> = hashes.collect::<Result<_, _>>()?;
        hashes.sort_unstable();
        Ok(hashes)
    }

    /// Returns the hashes of `heads` by their indexes in the history; `None` if one is missing.
    fn locate(&self, history: &History<'_>, heads: &[Head]) -> Option<HashMap<usize, ChangeHash>> {
        let mut sought = BTreeMap::new();
        for head in heads {
            let actor = self.actors.binary_search(&head.actor.to_bytes()).ok()?;
            sought.insert((actor, head.seq), head.hash);
        }
        let hash = |change: &Summary<'_>| sought.get(&(change.actor, change.seq)).copied();
        let changes = history.changes.iter().enumerate().rev();
        let found = changes.filter_map(|(index, change)| Some((index, hash(change)?)));
        let found: HashMap<usize, ChangeHash> = found.take(heads.len()).collect();
        (found.len() == heads.len()).then_some(found)
    }

    /// Returns the operations of the changes with these ascending indexes.
    fn collect(
        &self,
        history: &History<'_>,
        wanted: &[usize],
        pace: &dyn Fn(),
    ) -> Result<BTreeMap<RawId, Pending<'_>>, DecodeError> {
        let mut bytes_left = MEMORY_BYTES_MAX;
        let mut counters = vec![u64::MAX..u64::MAX; self.actors.len()];
        for change in wanted.iter().map(|index| &history.changes[*index]) {
            charge(&mut bytes_left, CHANGE_BYTES + change.message.len() + change.extra.len())?;
            let own = &mut counters[change.actor];
            *own = own.start.min(change.counters.start)..change.counters.end;
        }
        let is_wanted = |id: &RawId| counters[id.actor].contains(&id.counter);
        let mut operations = BTreeMap::<RawId, Pending<'_>>::new();
        let has_wanted = |actor: usize| !counters[actor].is_empty();
        scan(&self.operations, self.actors.len(), has_wanted, |row, successors| {
            pace();
            // An operation is a deletion unless it has a row.
            let deletion = || Pending {
                object: row.object,
                key: row.slot(),
                insert: false,
                action: OpType::Delete,
                predecessors: Vec::new(),
            };
            if is_wanted(&row.id) {
                charge(&mut bytes_left, OPERATION_BYTES + row.bytes())?;
                let pending = operations.entry(row.id).or_insert_with(deletion);
                pending.key = row.key;
                pending.insert = row.insert;
                pending.action = row.decode_action()?;
            }
            for successor in successors.iter().filter(|id| is_wanted(id)) {
                charge(&mut bytes_left, OPERATION_BYTES + row.key.bytes())?;
                operations.entry(*successor).or_insert_with(deletion).predecessors.push(row.id);
            }
            Ok(())
        })?;
        Ok(operations)
    }

    /// Encodes a change, and removes its operations from `operations`.
    fn build(
        &self,
        summary: &Summary<'_>,
        deps: Vec<ChangeHash>,
        operations: &mut BTreeMap<RawId, Pending<'_>>,
    ) -> Result<Change, DecodeError> {
        let Summary { actor, seq, ref counters, time, message, extra, .. } = *summary;
        // A change's operations have consecutive counters, and only the last one is stored.
        let own = counters
            .clone()
            .rev()
            .map_while(|counter| operations.remove(&RawId { actor, counter }));
        let mut own: Vec<Op> =
            own.map(|pending| self.operation(pending)).collect::<Result<_, _>>()?;
        own.reverse();
        let start_op = NonZeroU64::new(counters.end - own.len() as u64);
        Ok(Change::from(ExpandedChange {
            operations: own,
            actor_id: self.actor(actor),
            hash: None,
            // The author is part of the extra bytes.
            author: None,
            seq,
            start_op: start_op.ok_or(DecodeError::Malformed("a change starts at counter 0"))?,
            time,
            message: Some(utf8(message)?.to_owned()).filter(|message| !message.is_empty()),
            deps,
            extra_bytes: extra.to_vec(),
        }))
    }

    fn operation(&self, pending: Pending<'_>) -> Result<Op, DecodeError> {
        let Pending { object, key, insert, action, predecessors } = pending;
        let key = match key {
            RawKey::Map(key) => Key::Map(utf8(key)?.into()),
            RawKey::Element(None) => Key::Seq(ElementId::Head),
            RawKey::Element(Some(id)) => Key::Seq(ElementId::Id(self.op_id(id))),
        };
        let obj = object.map_or(ObjectId::Root, |id| ObjectId::Id(self.op_id(id)));
        let pred: Vec<OpId> = predecessors.into_iter().map(|id| self.op_id(id)).collect();
        Ok(Op { action, obj, key, pred: pred.into(), insert })
    }
}

fn charge(bytes_left: &mut usize, bytes: usize) -> Result<(), DecodeError> {
    *bytes_left = bytes_left.checked_sub(bytes).ok_or(TOO_MUCH_MEMORY)?;
    Ok(())
}
