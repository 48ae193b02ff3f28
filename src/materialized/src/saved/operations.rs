//! Reads a saved document's operations without allocating for each.
//!
//! Operations are sorted by object, then by key or position, then by ID. Each lists its successors, the
//! operations that overwrite or increment it. A deletion has no row, and appears only as a successor.

use automerge::legacy::{MarkData, OpType};
use automerge::{ObjType, ScalarValue};

use super::columns::{Table, required};
use crate::encoding::{scalar, take, utf8};
use crate::error::DecodeError;

/// Maximum number of operations and successors in a saved document. A few bytes can describe any number of rows,
/// so this bounds the time of a scan. A larger document is rejected.
const ROWS_MAX: u64 = 64 << 20;
/// Maximum number of successors of one operation, such as the increments of a counter.
const SUCCESSORS_MAX: u64 = 4 << 20;

const OBJECT_ACTOR: u64 = 0x01;
const OBJECT_COUNTER: u64 = 0x02;
const KEY_ACTOR: u64 = 0x11;
const KEY_COUNTER: u64 = 0x13;
const KEY_STRING: u64 = 0x15;
const ID_ACTOR: u64 = 0x21;
const ID_COUNTER: u64 = 0x23;
const INSERT: u64 = 0x34;
const ACTION: u64 = 0x42;
const VALUE_META: u64 = 0x56;
const VALUE: u64 = 0x57;
const SUCCESSOR_COUNT: u64 = 0x80;
const SUCCESSOR_ACTOR: u64 = 0x81;
const SUCCESSOR_COUNTER: u64 = 0x83;
const EXPAND: u64 = 0x94;
const MARK_NAME: u64 = 0xa5;

const ACTION_PUT: u64 = 1;
const ACTION_INCREMENT: u64 = 5;
const ACTION_MARK: u64 = 7;
const TYPE_COUNTER: u64 = 8;

/// An operation's ID, with the actor as an index into the document's actors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct RawId {
    pub(super) actor: usize,
    pub(super) counter: u64,
}

/// An operation's key.
#[derive(Clone, Copy)]
pub(super) enum RawKey<'a> {
    Map(&'a [u8]),
    /// `None` is the start of the sequence.
    Element(Option<RawId>),
}

impl RawKey<'_> {
    pub(super) fn bytes(&self) -> usize {
        if let Self::Map(key) = self { key.len() } else { 0 }
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            // A run's rows share one slice, so a long key isn't compared once per row.
            (Self::Map(ours), Self::Map(theirs)) => std::ptr::eq(*ours, *theirs) || ours == theirs,
            (Self::Element(ours), Self::Element(theirs)) => ours == theirs,
            _ => false,
        }
    }
}

/// An operation whose value isn't decoded yet.
pub(super) struct Row<'a> {
    pub(super) id: RawId,
    /// `None` is the root.
    pub(super) object: Option<RawId>,
    pub(super) key: RawKey<'a>,
    pub(super) insert: bool,
    action: u64,
    value: (u64, &'a [u8]),
    expand: bool,
    mark_name: Option<&'a [u8]>,
}

impl<'a> Row<'a> {
    /// Returns the key by which later operations refer to this operation's slot.
    pub(super) fn slot(&self) -> RawKey<'a> {
        if self.insert { RawKey::Element(Some(self.id)) } else { self.key }
    }

    /// Whether the operation can affect the state although it has successors.
    pub(super) fn outlasts_successors(&self) -> bool {
        matches!(self.action, ACTION_INCREMENT | ACTION_MARK)
            || self.action == ACTION_PUT && self.value.0 & 0xf == TYPE_COUNTER
    }

    /// Returns the size of the strings and bytes that decoding copies.
    pub(super) fn bytes(&self) -> usize {
        self.key.bytes() + self.value.1.len() + self.mark_name.map_or(0, <[u8]>::len)
    }

    pub(super) fn decode_action(&self) -> Result<OpType, DecodeError> {
        let (value, expand) = (scalar(self.value.0, self.value.1)?, self.expand);
        Ok(match (self.action, value, self.mark_name) {
            (0, ..) => OpType::Make(ObjType::Map),
            (ACTION_PUT, value, _) => OpType::Put(value),
            (2, ..) => OpType::Make(ObjType::List),
            (4, ..) => OpType::Make(ObjType::Text),
            (ACTION_INCREMENT, ScalarValue::Int(by), _) => OpType::Increment(by),
            (ACTION_INCREMENT, ScalarValue::Uint(by), _) => OpType::Increment(by.cast_signed()),
            (6, ..) => OpType::Make(ObjType::Table),
            (ACTION_MARK, value, Some(name)) => {
                OpType::MarkBegin(MarkData { name: utf8(name)?.into(), value, expand })
            }
            (ACTION_MARK, _, None) => OpType::MarkEnd(expand),
            _ => return Err(DecodeError::Malformed("an operation has an invalid action")),
        })
    }
}

/// Visits each operation with its successors. Every actor index is less than `actors`.
pub(super) fn scan<'a>(
    table: &'a Table<'_>,
    actors: usize,
    mut visit: impl FnMut(&Row<'a>, &[RawId]) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    let mut ids = (table.numbers(ID_ACTOR), table.deltas(ID_COUNTER));
    let mut objects = (table.numbers(OBJECT_ACTOR), table.numbers(OBJECT_COUNTER));
    let mut elements = (table.numbers(KEY_ACTOR), table.deltas(KEY_COUNTER));
    let mut successor_ids = (table.numbers(SUCCESSOR_ACTOR), table.deltas(SUCCESSOR_COUNTER));
    let (mut keys, mut names) = (table.strings(KEY_STRING), table.strings(MARK_NAME));
    let (mut inserts, mut expands) = (table.booleans(INSERT), table.booleans(EXPAND));
    let (mut actions, mut counts) = (table.numbers(ACTION), table.numbers(SUCCESSOR_COUNT));
    let (mut metas, mut values) = (table.numbers(VALUE_META), table.bytes(VALUE));
    let (mut successors, mut rows) = (Vec::new(), 0);
    while !ids.0.is_exhausted() {
        let count = counts.next()?.unwrap_or(0);
        rows += 1 + count.min(ROWS_MAX);
        if rows > ROWS_MAX || count > SUCCESSORS_MAX {
            return Err(DecodeError::TooLarge("too many operations"));
        }
        successors.clear();
        for _ in 0..count {
            successors.push(required(id(
                successor_ids.0.next()?,
                successor_ids.1.next()?,
                actors,
            )?)?);
        }
        let element = id(elements.0.next()?, elements.1.next()?, actors)?;
        let meta = metas.next()?.unwrap_or(0);
        let row = Row {
            id: required(id(ids.0.next()?, ids.1.next()?, actors)?)?,
            object: id(objects.0.next()?, objects.1.next()?, actors)?,
            key: keys.next()?.map_or(RawKey::Element(element), RawKey::Map),
            insert: inserts.next()?,
            action: required(actions.next()?)?,
            value: (meta, take(&mut values, meta >> 4)?),
            expand: expands.next()?,
            mark_name: names.next()?,
        };
        visit(&row, &successors)?;
    }
    Ok(())
}

/// Returns `None` for the root and for the start of a sequence.
fn id(
    actor: Option<u64>,
    counter: Option<u64>,
    actors: usize,
) -> Result<Option<RawId>, DecodeError> {
    let Some(counter) = counter.filter(|counter| *counter > 0) else { return Ok(None) };
    if u32::try_from(counter).is_err() {
        return Err(DecodeError::Malformed("an operation's counter is too large"));
    }
    Ok(Some(RawId { actor: actor_index(actor, actors)?, counter }))
}

/// Checks an index into the document's actors.
pub(super) fn actor_index(actor: Option<u64>, actors: usize) -> Result<usize, DecodeError> {
    let actor = usize::try_from(required(actor)?).ok().filter(|actor| *actor < actors);
    actor.ok_or(DecodeError::Malformed("an actor is unknown"))
}
