//! Generates random histories of devices that edit concurrently.

use std::collections::HashSet;
use std::ops::Range;

use automerge::marks::{ExpandMark, Mark};
use automerge::transaction::{CommitOptions, Transactable as _};
use automerge::{
    ActorId, AutoCommit, AutomergeError, Change, ObjId, ObjType, Prop, ROOT, ReadDoc as _,
    ScalarValue, Value,
};
use fastrand::Rng;

/// What devices write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// Maps, lists and text, with scalars other than counters.
    Plain,
    /// Like `Plain`, by a single device.
    Sequential,
    /// Also counters, marks, block markers and overwritten characters.
    Rich,
    /// JSON text in the fields that peat-protocol and peat-node use.
    Wrapped,
}

/// Returns the seeds to test.
pub(crate) fn seeds(default: u64) -> Range<u64> {
    match variable("PEAT_TEST_SEED") {
        Some(seed) => seed..seed.saturating_add(1),
        None => 0..variable("PEAT_TEST_HISTORIES").unwrap_or(default),
    }
}

/// Returns the number in an environment variable.
pub(crate) fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

/// Returns the changes of up to four devices, in a random causal order.
pub(crate) fn history(seed: u64, workload: Workload, changes: usize) -> Vec<Change> {
    let mut random = Rng::with_seed(seed);
    let actor = |random: &mut Rng| ActorId::from(random.u128(..).to_le_bytes());
    let count = if workload == Workload::Sequential { 1 } else { random.usize(2..=4) };
    let mut devices: Vec<AutoCommit> =
        (0..count).map(|_| AutoCommit::new().with_actor(actor(&mut random))).collect();
    let mut all = Vec::new();
    for _ in 0..changes {
        let at = random.usize(..devices.len());
        let other = random.usize(..devices.len());
        if random.u8(..3) == 0 {
            let mut other = devices[other].clone();
            devices[at].merge(&mut other).expect("devices have distinct actors");
        }
        let device = &mut devices[at];
        if random.u8(..4) == 0 {
            device.set_actor(actor(&mut random));
        }
        let mut editor = Editor { device, random: &mut random, workload };
        for _ in 0..editor.random.usize(1..6) {
            editor.edit().expect("edits are valid");
        }
        let options = CommitOptions::default().with_time(random.i64(-5..5));
        let options = if random.bool() { options.with_message("note") } else { options };
        let hash = device.commit_with(options);
        let hash = hash.unwrap_or_else(|| device.empty_change(CommitOptions::default()));
        all.extend(device.get_change_by_hash(&hash));
    }
    shuffle(all, &mut random)
}

/// Returns the changes in a random causal order.
pub(crate) fn shuffle(mut changes: Vec<Change>, random: &mut Rng) -> Vec<Change> {
    let mut ordered = Vec::new();
    let mut applied = HashSet::new();
    while !changes.is_empty() {
        let is_ready = |at: &usize| changes[*at].deps().iter().all(|dep| applied.contains(dep));
        let ready: Vec<usize> = (0..changes.len()).filter(is_ready).collect();
        let change = changes.swap_remove(ready[random.usize(..ready.len())]);
        applied.insert(change.hash());
        ordered.push(change);
    }
    ordered
}

struct Editor<'e> {
    device: &'e mut AutoCommit,
    random: &'e mut Rng,
    workload: Workload,
}

impl Editor<'_> {
    fn edit(&mut self) -> Result<(), AutomergeError> {
        if self.workload == Workload::Wrapped {
            return self.edit_wrapped();
        }
        let mut object = ROOT;
        let mut kind = ObjType::Map;
        while kind != ObjType::Text {
            let length = self.device.length(&object);
            let prop = match kind {
                ObjType::Map => Prop::from(["a", "b", "c\"ü"][self.random.usize(..3)]),
                _ if length == 0 || self.random.u8(..3) == 0 => {
                    return self.insert(&object, length);
                }
                _ => Prop::from(self.random.usize(..length)),
            };
            match self.device.get(&object, prop.clone())? {
                Some((Value::Object(child), id)) if self.random.u8(..10) > 0 => {
                    object = id;
                    kind = child;
                }
                Some((value, _)) if value.is_counter() && self.random.u8(..4) > 0 => {
                    return self.device.increment(&object, prop, self.random.i64(-3..9));
                }
                Some(_) if self.random.u8(..3) == 0 => return self.device.delete(&object, prop),
                _ if self.random.bool() => {
                    let kind = self.kind();
                    return self.device.put_object(&object, prop, kind).map(drop);
                }
                _ => {
                    let value = self.scalar();
                    return self.device.put(&object, prop, value);
                }
            }
        }
        self.edit_text(&object)
    }

    fn insert(&mut self, list: &ObjId, length: usize) -> Result<(), AutomergeError> {
        let at = self.random.usize(..=length);
        if self.random.u8(..4) == 0 {
            let kind = self.kind();
            return self.device.insert_object(list, at, kind).map(drop);
        }
        (0..self.random.usize(1..4)).try_for_each(|offset| {
            let value = self.scalar();
            self.device.insert(list, at + offset, value)
        })
    }

    fn edit_text(&mut self, text: &ObjId) -> Result<(), AutomergeError> {
        let length = self.device.length(text);
        let start = self.random.usize(..=length);
        let end = self.random.usize(start..=length.min(start + 6));
        match self.random.u8(..if self.workload == Workload::Rich { 12 } else { 1 }) {
            5..8 if start < end => {
                let name = ["bold", "link"][self.random.usize(..2)].to_owned();
                let value = self.random.choice([ScalarValue::Null, 1.into(), 2.into()]);
                let mark = Mark::new(name, value.unwrap_or(ScalarValue::Null), start, end);
                let expand = if self.random.bool() { ExpandMark::Both } else { ExpandMark::None };
                self.device.mark(text, mark, expand)
            }
            8 => self.device.split_block(text, start).map(drop),
            9 if start < length => self.device.put(text, start, "Z"),
            // One element of a text can be any value, including a string of any length.
            10 => {
                let value = self.scalar();
                self.device.insert(text, start, value)
            }
            _ => {
                let added = ["", "x", "ü𝄞\"", "a longer run of characters"][self.random.usize(..4)];
                self.device.splice_text(text, start, (end - start).cast_signed() / 2, added)
            }
        }
    }

    fn edit_wrapped(&mut self) -> Result<(), AutomergeError> {
        let number = self.random.u8(..);
        let texts = [format!("{{ \"n\": {number}.10 }}"), format!("[{number}]"), "?".to_owned()];
        let text = texts[self.random.usize(..3)].clone();
        match self.random.u8(..10) {
            0..4 => self.device.put(ROOT, "data", text.into_bytes()),
            4 => self.device.put(ROOT, "value", text),
            5 => self.device.put(ROOT, "_deleted", true),
            _ => self.device.delete(ROOT, ["data", "value", "_deleted"][self.random.usize(..3)]),
        }
    }

    fn kind(&mut self) -> ObjType {
        [ObjType::Map, ObjType::List, ObjType::Text][self.random.usize(..3)]
    }

    fn scalar(&mut self) -> ScalarValue {
        match self.random.u8(..if self.workload == Workload::Rich { 16 } else { 8 }) {
            0 => ScalarValue::Null,
            1 => self.random.bool().into(),
            2 => self.random.u64(..).into(),
            3 => self.random.i64(..).into(),
            4 => self.random.f64().into(),
            5 => "s".repeat(self.random.usize(..40)).into(),
            6 => vec![self.random.u8(..); 3].into(),
            7 => ScalarValue::Timestamp(self.random.i64(..)),
            8 => ScalarValue::Unknown { type_code: 12, bytes: vec![1, 2] },
            9 => f64::NAN.into(),
            _ => ScalarValue::counter(self.random.i64(-9..9)),
        }
    }
}
