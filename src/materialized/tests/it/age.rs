//! Checks that cost doesn't depend on age. `PEAT_TEST_UPDATES=100000` also checks the timings, and
//! `--nocapture` prints them.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use automerge::legacy::{ElementId, Key, ObjectId, Op, OpId, OpType};
use automerge::{ActorId, Automerge, Change, ChangeHash, ExpandedChange, ObjType};
use peat_gateway_materialized::{Document, SavedDocument};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::fleet::variable;

/// The number of changes that are timed at each end of a history.
const SAMPLES: usize = 1000;

fn updates() -> u64 {
    variable("PEAT_TEST_UPDATES").unwrap_or(3000)
}

/// Writes changes with a new actor each. Automerge itself would take quadratic time and memory.
#[derive(Default)]
struct Device {
    changes: Vec<Change>,
    counter: u64,
}

impl Device {
    /// Commits operations and returns the ID of the first.
    fn commit(&mut self, operations: Vec<Op>) -> OpId {
        let actor_id = ActorId::from((self.changes.len() as u128).to_be_bytes());
        let start_op = NonZeroU64::MIN.saturating_add(self.counter);
        self.counter += operations.len() as u64;
        let id = OpId::new(start_op.get(), &actor_id);
        let deps = self.changes.last().map(Change::hash).into_iter().collect();
        self.changes.push(Change::from(ExpandedChange {
            operations,
            actor_id,
            start_op,
            deps,
            hash: None,
            author: None,
            seq: 1,
            time: 0,
            message: None,
            extra_bytes: Vec::new(),
        }));
        id
    }

    /// Overwrites the field `n` with 0, 1, … 63, 0, ….
    fn overwriting(updates: u64) -> Self {
        let mut device = Self::default();
        let mut previous = None;
        for number in 0..updates {
            let action = OpType::Put((number % 64).into());
            previous =
                Some(device.commit(vec![operation(None, Key::Map("n".into()), action, previous)]));
        }
        device
    }
}

fn operation(object: Option<&OpId>, key: Key, action: OpType, pred: Option<OpId>) -> Op {
    let obj = object.map_or(ObjectId::Root, |id| ObjectId::Id(id.clone()));
    let insert = !key.is_map_key() && pred.is_none();
    Op { action, obj, key, pred: pred.into_iter().collect(), insert }
}

/// Applies the changes, and returns the document and its memory usage halfway.
fn measure(name: &str, changes: &[Change]) -> (Document, usize) {
    let (earlier, last) = changes.split_at(changes.len() - SAMPLES);
    let mut young = Document::default();
    let mut old = Document::default();
    let mut halfway = 0;
    for (number, change) in earlier.iter().enumerate() {
        old.apply(change).expect("the change is valid");
        if number == changes.len() / 2 {
            halfway = old.memory_bytes();
        }
    }
    let time = |document: &mut Document, change| {
        let began = Instant::now();
        document.apply_with_patches(change, usize::MAX).expect("the change is valid");
        began.elapsed()
    };
    // Alternating between the two and taking medians cancels out the machine's other load.
    let pairs = changes.iter().zip(last);
    let (mut firsts, mut lasts): (Vec<Duration>, Vec<Duration>) =
        pairs.map(|(first, last)| (time(&mut young, first), time(&mut old, last))).unzip();
    firsts.sort();
    lasts.sort();
    let first = firsts[SAMPLES / 2];
    let last = lasts[SAMPLES / 2];
    let memory = old.memory_bytes();
    let checkpoint = old.to_checkpoint().len();
    eprintln!(
        "{name}: first {first:?}, last {last:?}, memory {memory} B, checkpoint {checkpoint} B"
    );
    // Only an explicit run depends on timing.
    let is_explicit = variable("PEAT_TEST_UPDATES").is_some();
    assert!(!is_explicit || last <= 2 * first, "{name}: {first:?} at first, {last:?} at last");
    (old, halfway)
}

#[test]
fn overwriting_a_field_has_constant_cost() {
    let (document, halfway) = measure("field", &Device::overwriting(updates()).changes);
    assert_eq!(document.to_json(), json!({"n": (updates() - 1) % 64}));
    assert_eq!(document.memory_bytes(), halfway);
}

#[test]
fn replacing_an_object_has_constant_cost() {
    let mut device = Device::default();
    let mut previous = None;
    for number in 0..updates() {
        let id = OpId::new(device.counter + 1, &ActorId::from(u128::from(number).to_be_bytes()));
        let put = |key: &str| {
            operation(Some(&id), Key::Map(key.into()), OpType::Put(number.into()), None)
        };
        let make =
            operation(None, Key::Map("position".into()), OpType::Make(ObjType::Map), previous);
        previous = Some(device.commit(vec![make, put("lat"), put("lon")]));
    }
    let (document, halfway) = measure("object", &device.changes);
    assert_eq!(document.memory_bytes(), halfway);
}

#[test]
fn tombstones_of_a_queue_do_not_slow_it_down() {
    let mut device = Device::default();
    let mut previous = None::<OpId>;
    let list = device.commit(vec![operation(
        None,
        Key::Map("l".into()),
        OpType::Make(ObjType::List),
        None,
    )]);
    for number in 0..updates() {
        let key = Key::Seq(previous.clone().map_or(ElementId::Head, ElementId::Id));
        let push = operation(Some(&list), key.clone(), OpType::Put(number.into()), None);
        let pop = previous.map(|id| operation(Some(&list), key, OpType::Delete, Some(id)));
        previous = Some(device.commit([push].into_iter().chain(pop).collect()));
    }
    assert_eq!(measure("queue", &device.changes).0.to_json(), json!({"l": [updates() - 1]}));
}

/// Returns what `Automerge::save` would return for [`Device::overwriting`], without compression.
fn save(updates: u64, head: ChangeHash) -> std::io::Result<Vec<u8>> {
    use leb128::write::{signed, unsigned};
    let count = updates.cast_signed();
    let numbers = |numbers: &[i64]| -> std::io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        numbers.iter().try_for_each(|number| signed(&mut bytes, *number).map(drop))?;
        Ok(bytes)
    };
    let actors = |first: u64| -> std::io::Result<Vec<u8>> {
        let mut bytes = numbers(&[first.cast_signed() - count])?;
        (first..updates).try_for_each(|actor| unsigned(&mut bytes, actor).map(drop))?;
        Ok(bytes)
    };
    let mut inserts = Vec::new();
    unsigned(&mut inserts, updates)?;
    let changes = [
        (0x01, actors(0)?),
        (0x03, numbers(&[-1, 1, count - 1, 0])?),
        (0x13, numbers(&[count, 1])?),
        (0x23, numbers(&[count, 0])?),
        (0x40, numbers(&[-1, 0, count - 1, 1])?),
        (0x43, numbers(&[-1, 0, count - 2, 1])?),
        (0x56, numbers(&[count, 7])?),
    ];
    let operations = [
        (0x15, [numbers(&[count, 1])?, b"n".to_vec()].concat()),
        (0x21, actors(0)?),
        (0x23, numbers(&[count, 1])?),
        (0x34, inserts),
        (0x42, numbers(&[count, 1])?),
        (0x56, numbers(&[count, 0x13])?),
        (0x57, (0..updates).map(|number| (number % 64) as u8).collect()),
        (0x80, numbers(&[count - 1, 1, -1, 0])?),
        (0x81, actors(1)?),
        (0x83, numbers(&[-1, 2, count - 2, 1])?),
    ];
    let mut body = Vec::new();
    unsigned(&mut body, updates)?;
    body.extend(
        (0..updates).flat_map(|actor| [16].into_iter().chain(u128::from(actor).to_be_bytes())),
    );
    body.extend([1].into_iter().chain(head.0));
    for table in [&changes[..], &operations] {
        unsigned(&mut body, table.len() as u64)?;
        for (name, data) in table {
            unsigned(&mut body, *name)?;
            unsigned(&mut body, data.len() as u64)?;
        }
    }
    body.extend(changes.iter().chain(&operations).flat_map(|(_, data)| data));
    unsigned(&mut body, updates - 1)?;
    let mut chunk = vec![0];
    unsigned(&mut chunk, body.len() as u64)?;
    chunk.append(&mut body);
    Ok([&[0x85, 0x6f, 0x4a, 0x83], &Sha256::digest(&chunk)[..4], &chunk].concat())
}

#[test]
fn long_saved_history_yields_its_newest_change() {
    let changes = Device::overwriting(updates()).changes;
    let short = Automerge::load(&save(200, changes[199].hash()).unwrap()).unwrap();
    assert_eq!(short.save_nocompress(), save(200, changes[199].hash()).unwrap());

    let [.., previous, newest] = &changes[..] else { panic!("the history is too short") };
    let earlier = save(updates() - 1, previous.hash()).unwrap();
    let later = save(updates(), newest.hash()).unwrap();
    let began = Instant::now();
    let document = SavedDocument::read(&earlier).unwrap().state().unwrap();
    let state = began.elapsed();
    let saved = SavedDocument::read(&later).unwrap();
    let added = saved.changes_after(document.heads()).unwrap().unwrap();
    let one = began.elapsed() - state;
    assert_eq!(saved.changes().unwrap().len(), changes.len());
    let all = began.elapsed() - state - one;
    eprintln!(
        "saved {} B: state {state:?}, newest change {one:?}, all changes {all:?}",
        later.len()
    );
    assert_eq!(added.iter().map(Change::raw_bytes).collect::<Vec<_>>(), [newest.raw_bytes()]);

    let mut other = document.heads().to_vec();
    other[0].hash = changes[0].hash();
    assert!(saved.changes_after(&other).unwrap().is_none(), "the actor has another history");
}
