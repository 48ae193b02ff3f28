//! Encodes a device's history as a saved Automerge document, without compression.
//!
//! Automerge needs quadratic time and memory to hold a history with a new actor for each update. The histories of
//! [`super::document`] are regular, so their columns can be written directly. A test there loads the result with
//! Automerge. The format is specified at <https://automerge.org/automerge-binary-format-spec/>.

use std::iter::repeat_n;

use automerge::{ActorId, ChangeHash};
use peat_gateway_crypto::sha256;

use super::fields::{FIELDS, value};

const MAGIC: [u8; 4] = [0x85, 0x6f, 0x4a, 0x83];
const DOCUMENT_CHUNK: u8 = 0;
const ACTION_PUT: i64 = 1;
/// Value metadata, which is the length times 16 plus the type: empty bytes, and a 64-bit float.
const EMPTY_BYTES: i64 = 7;
const FLOAT: i64 = 8 * 16 + 5;

/// A column's specification and its encoded values.
type Column = (u64, Vec<u8>);

/// Returns the saved form of a history in which each of `actors` has made one update. `actors` must not be empty.
/// The device has made `forgotten` operations in earlier histories.
pub(super) fn save(actors: &[ActorId], head: ChangeHash, forgotten: u64) -> Vec<u8> {
    let mut sorted: Vec<(&[u8], usize)> = actors.iter().map(ActorId::to_bytes).zip(0..).collect();
    sorted.sort_unstable();
    let mut body = Vec::new();
    let mut positions = vec![0; actors.len()];
    unsigned(&mut body, actors.len() as u64);
    for (position, (actor, update)) in (0..).zip(sorted) {
        positions[update] = position;
        unsigned(&mut body, actor.len() as u64);
        body.extend(actor);
    }
    unsigned(&mut body, 1);
    body.extend(head.0);
    let mut tables = [change_columns(&positions), operation_columns(&positions, forgotten)];
    for table in &mut tables {
        table.retain(|(_, data)| !data.is_empty());
        unsigned(&mut body, table.len() as u64);
        for (specification, data) in table {
            unsigned(&mut body, *specification);
            unsigned(&mut body, data.len() as u64);
        }
    }
    tables.iter().flatten().for_each(|(_, data)| body.extend(data));
    unsigned(&mut body, actors.len() as u64 - 1);
    let mut header = vec![DOCUMENT_CHUNK];
    unsigned(&mut header, body.len() as u64);
    let checksum = sha256::digest_parts([header.as_slice(), body.as_slice()]);
    [&MAGIC, &checksum[..4], &header, &body].concat()
}

/// Returns the actors, sequence numbers, last counters, times, dependencies and extra bytes of the changes.
fn change_columns(actors: &[i64]) -> Vec<Column> {
    let count = actors.len();
    vec![
        (0x01, numbers(actors.iter().copied())),
        (0x03, deltas(repeat_n(1, count))),
        (0x13, deltas((1..=count).map(|update| (update * FIELDS.len()) as i64))),
        (0x23, deltas(repeat_n(0, count))),
        (0x40, numbers((0..count).map(|update| i64::from(update > 0)))),
        (0x43, deltas(0..count as i64 - 1)),
        (0x56, numbers(repeat_n(EMPTY_BYTES, count))),
    ]
}

/// Returns the keys, IDs, insert flags, actions, values and successors of the operations, ordered by key and ID.
fn operation_columns(actors: &[i64], forgotten: u64) -> Vec<Column> {
    let updates = actors.len();
    let count = actors.len() * FIELDS.len();
    // The update and the counter of each operation, starting with those of the update `first`.
    let operations = |first: usize| {
        (1..=FIELDS.len()).flat_map(move |field| {
            (first..updates).map(move |update| (update, update * FIELDS.len() + field))
        })
    };
    let mut keys = Vec::new();
    if updates == 1 {
        signed(&mut keys, -(FIELDS.len() as i64));
    }
    for field in FIELDS {
        if updates > 1 {
            signed(&mut keys, updates as i64);
        }
        unsigned(&mut keys, field.len() as u64);
        keys.extend(field.as_bytes());
    }
    let mut inserts = Vec::new();
    unsigned(&mut inserts, count as u64);
    vec![
        (0x15, keys),
        (0x21, numbers(operations(0).map(|(update, _)| actors[update]))),
        (0x23, deltas(operations(0).map(|(_, counter)| counter as i64))),
        (0x34, inserts),
        (0x42, numbers(repeat_n(ACTION_PUT, count))),
        (0x56, numbers(repeat_n(FLOAT, count))),
        (
            0x57,
            operations(0)
                .flat_map(|(_, counter)| value(forgotten + counter as u64).to_le_bytes())
                .collect(),
        ),
        (0x80, numbers(operations(0).map(|(update, _)| i64::from(update + 1 < updates)))),
        (0x81, numbers(operations(1).map(|(update, _)| actors[update]))),
        (0x83, deltas(operations(1).map(|(_, counter)| counter as i64))),
    ]
}

fn numbers(values: impl Iterator<Item = i64>) -> Vec<u8> {
    runs(values, |bytes, value| unsigned(bytes, value.cast_unsigned()))
}

fn deltas(values: impl Iterator<Item = i64>) -> Vec<u8> {
    runs(values.scan(0, |previous, value| Some(value - std::mem::replace(previous, value))), signed)
}

/// Run-length encodes values: a positive count precedes a repeated value, and a negative one a list of values.
fn runs(values: impl Iterator<Item = i64>, write: fn(&mut Vec<u8>, i64)) -> Vec<u8> {
    let values: Vec<i64> = values.collect();
    let runs: Vec<&[i64]> = values.chunk_by(|a, b| a == b).collect();
    let mut bytes = Vec::new();
    for group in runs.chunk_by(|a, b| a.len() == 1 && b.len() == 1) {
        match group {
            [run] if run.len() > 1 => signed(&mut bytes, run.len() as i64),
            _ => signed(&mut bytes, -(group.len() as i64)),
        }
        group.iter().for_each(|run| write(&mut bytes, run[0]));
    }
    bytes
}

fn unsigned(bytes: &mut Vec<u8>, value: u64) {
    leb128::write::unsigned(bytes, value).expect("writing to a vector can't fail");
}

fn signed(bytes: &mut Vec<u8>, value: i64) {
    leb128::write::signed(bytes, value).expect("writing to a vector can't fail");
}
