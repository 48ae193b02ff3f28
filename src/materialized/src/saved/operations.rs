//! Reads a saved document's operations without allocating for each.
//!
//! Operations are sorted by object, then by key or position, then by ID. Each lists its successors, the
//! operations that overwrite or increment it. A deletion has no row, and appears only as a successor.

use automerge::legacy::{MarkData, OpType};
use automerge::{ObjType, ScalarValue};

use crate::columns::{
    ACTION, ACTION_PUT, Booleans, Deltas, KEY_ACTOR, KEY_COUNTER, KEY_STRING, OBJECT_ACTOR,
    OBJECT_COUNTER, Runs, Table, required,
};
use crate::encoding::{scalar, take, utf8};
use crate::error::DecodeError;

/// Maximum number of operations and successors in a saved document. A few bytes can describe any number of rows,
/// so this bounds the time of a scan. A larger document is rejected.
const ROWS_MAX: u64 = 64 << 20;
/// Maximum number of successors of one operation, such as the increments of a counter.
const SUCCESSORS_MAX: u64 = 4 << 20;

const ID_ACTOR: u64 = 0x21;
const ID_COUNTER: u64 = 0x23;
const INSERT: u64 = 0x34;
const VALUE_META: u64 = 0x56;
const VALUE: u64 = 0x57;
const SUCCESSOR_COUNT: u64 = 0x80;
const SUCCESSOR_ACTOR: u64 = 0x81;
const SUCCESSOR_COUNTER: u64 = 0x83;
const EXPAND: u64 = 0x94;
const MARK_NAME: u64 = 0xa5;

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
            || (self.action == ACTION_PUT && self.value.0 & 0xf == TYPE_COUNTER)
    }

    /// Returns the size of the strings and bytes that decoding copies.
    pub(super) fn bytes(&self) -> usize {
        self.key.bytes() + self.value.1.len() + self.mark_name.map_or(0, <[u8]>::len)
    }

    pub(super) fn decode_action(&self) -> Result<OpType, DecodeError> {
        let value = scalar(self.value.0, self.value.1)?;
        let expand = self.expand;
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

/// Visits the operations, with their successors, of which the operation's or a successor's actor `is_wanted`. The
/// others are skipped without being decoded. Every actor index is less than `actors`.
pub(super) fn scan<'a>(
    table: &'a Table<'_>,
    actors: usize,
    is_wanted: impl Fn(usize) -> bool,
    mut visit: impl FnMut(&Row<'a>, &[RawId]) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    let mut authors = table.numbers(ID_ACTOR);
    let mut counts = table.numbers(SUCCESSOR_COUNT);
    let mut successor_actors = table.numbers(SUCCESSOR_ACTOR);
    let mut successor_counters = table.deltas(SUCCESSOR_COUNTER);
    let mut details = Details::of(table);
    let mut rows = 0;
    let mut followers = Vec::new();
    let mut successors = Vec::new();
    let mut skipped_rows = 0;
    let mut skipped_successors = 0;
    // Decoding an operation with an invalid actor reports the error.
    let is_decoded = |actor: &Option<u64>| actor_index(*actor, actors).map_or(true, &is_wanted);
    while !authors.is_exhausted() {
        let author = authors.next()?;
        let count = counts.next()?.unwrap_or(0);
        rows += 1 + count.min(ROWS_MAX);
        if rows > ROWS_MAX || count > SUCCESSORS_MAX {
            return Err(DecodeError::TooLarge("too many operations"));
        }
        followers.clear();
        for _ in 0..count {
            followers.push(Some(required(successor_actors.next()?)?));
        }
        if !is_decoded(&author) && !followers.iter().any(is_decoded) {
            skipped_rows += 1;
            skipped_successors += count;
            continue;
        }
        if skipped_rows > 0 {
            details.skip(std::mem::take(&mut skipped_rows))?;
            successor_counters.skip(std::mem::take(&mut skipped_successors))?;
        }
        successors.clear();
        for actor in &followers {
            successors.push(required(id(*actor, successor_counters.next()?, actors)?)?);
        }
        visit(&details.next(author, actors)?, &successors)?;
    }
    Ok(())
}

/// The columns that don't decide whether an operation is skipped.
struct Details<'a> {
    counters: Deltas<'a>,
    objects: (Runs<'a, u64>, Runs<'a, u64>),
    elements: (Runs<'a, u64>, Deltas<'a>),
    keys: Runs<'a, &'a [u8]>,
    inserts: Booleans<'a>,
    actions: Runs<'a, u64>,
    metas: Runs<'a, u64>,
    values: &'a [u8],
    expands: Booleans<'a>,
    mark_names: Runs<'a, &'a [u8]>,
}

impl<'a> Details<'a> {
    fn of(table: &'a Table<'_>) -> Self {
        Self {
            counters: table.deltas(ID_COUNTER),
            objects: (table.numbers(OBJECT_ACTOR), table.numbers(OBJECT_COUNTER)),
            elements: (table.numbers(KEY_ACTOR), table.deltas(KEY_COUNTER)),
            keys: table.strings(KEY_STRING),
            inserts: table.booleans(INSERT),
            actions: table.numbers(ACTION),
            metas: table.numbers(VALUE_META),
            values: table.bytes(VALUE),
            expands: table.booleans(EXPAND),
            mark_names: table.strings(MARK_NAME),
        }
    }

    fn next(&mut self, author: Option<u64>, actors: usize) -> Result<Row<'a>, DecodeError> {
        let element = id(self.elements.0.next()?, self.elements.1.next()?, actors)?;
        let meta = self.metas.next()?.unwrap_or(0);
        Ok(Row {
            id: required(id(author, self.counters.next()?, actors)?)?,
            object: id(self.objects.0.next()?, self.objects.1.next()?, actors)?,
            key: self.keys.next()?.map_or(RawKey::Element(element), RawKey::Map),
            insert: self.inserts.next()?,
            action: required(self.actions.next()?)?,
            value: (meta, take(&mut self.values, meta >> 4)?),
            expand: self.expands.next()?,
            mark_name: self.mark_names.next()?,
        })
    }

    fn skip(&mut self, rows: u64) -> Result<(), DecodeError> {
        let Self {
            counters,
            objects,
            elements,
            keys,
            inserts,
            actions,
            metas,
            values,
            expands,
            mark_names,
        } = self;
        let mut bytes = 0_u64;
        metas.skip_with(rows, |meta, rows| {
            bytes = bytes.saturating_add((meta >> 4).saturating_mul(rows));
        })?;
        take(values, bytes)?;
        let numbers = [&mut objects.0, &mut objects.1, &mut elements.0, actions];
        numbers.into_iter().try_for_each(|column| column.skip(rows))?;
        [counters, &mut elements.1].into_iter().try_for_each(|column| column.skip(rows))?;
        [keys, mark_names].into_iter().try_for_each(|column| column.skip(rows))?;
        [inserts, expands].into_iter().try_for_each(|column| column.skip(rows))
    }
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
