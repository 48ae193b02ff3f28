//! A long history has the same responses however it is stored, and they match Automerge's.

mod cache;
mod device_time;
mod past;
mod replay;

use std::cell::Cell;
use std::num::NonZeroU64;

use automerge::legacy::{Key, ObjectId, Op, OpId, OpType};
use automerge::transaction::Transactable as _;
use automerge::{
    ActorId, AutoCommit, Automerge, Change, ExpandedChange, ObjType, ROOT, ScalarValue,
};
use peat_gateway_materialized as materialized;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::{ChangeRow, DocumentCheckpoint, Floor};
use peat_gateway_state::{MemoryRows, ReadError, Space, codec, keys};
use serde_json::{Value, json};

use super::*;

const CHANGES: usize = 300;

/// How a history is stored. Each number is a count of changes.
#[derive(Clone, Copy, Debug, Default)]
struct Layout {
    base: Base,
    checkpoint: Option<usize>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Base {
    #[default]
    Empty,
    Saved(usize),
    Chunks(usize),
    Trimmed(usize),
}

/// Counts the rows of one space that are read.
struct CountedRows<'r> {
    rows: &'r MemoryRows,
    space: Space,
    count: Cell<usize>,
}

impl<'r> CountedRows<'r> {
    fn new(rows: &'r MemoryRows, space: Space) -> Self {
        Self { rows, space, count: Cell::new(0) }
    }
}

impl Reader for CountedRows<'_> {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        self.count.update(|count| count + usize::from(space == self.space));
        self.rows.look(space, key, see)
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        self.rows.scan(space, start, end, reverse, &mut |key, value| {
            self.count.update(|count| count + usize::from(space == self.space));
            visit(key, value)
        })
    }
}

fn names() -> ((OrgId, AppId), DocumentKey) {
    ((OrgId::from_trusted("acme"), AppId::from_trusted("field")), DocumentKey::from_trusted("a:b"))
}

fn automerge(changes: &[Change]) -> Automerge {
    let mut document = Automerge::new();
    document.apply_changes(changes.to_vec()).expect("the changes are valid");
    document
}

fn store(changes: &[Change], layout: Layout) -> MemoryRows {
    let ((org, app), key) = names();
    let mut rows = MemoryRows::default();
    let state = |count: usize| {
        materialized::Document::load(&[], changes[..count].iter().map(Change::raw_bytes))
            .expect("the changes are valid")
    };
    let heads = |count| state(count).heads().iter().map(|head| Hash32(head.hash.0)).collect();
    let mut record = Document { heads: heads(changes.len()), ..Document::default() };
    let (in_base, base) = match layout.base {
        Base::Empty => (0, Vec::new()),
        Base::Saved(count) => (count, automerge(&changes[..count]).save()),
        Base::Chunks(count) => {
            (count, changes[..count].iter().flat_map(Change::raw_bytes).copied().collect())
        }
        Base::Trimmed(count) => {
            record.floor = Some(Floor { heads: heads(count), ..Floor::default() });
            (count, state(count).to_checkpoint())
        }
    };
    let row = keys::document(&org, &app, &key);
    let part = keys::document_base(&org, &app, &key, 0);
    record.base_sequence = in_base as u64;
    record.base_parts = 1;
    // The same in every layout, so that their responses are equal.
    record.bytes = changes.iter().map(|change| change.raw_bytes().len() as u64).sum();
    rows.insert((Space::DocumentBase, part.clone()), base);
    if let Some(count) = layout.checkpoint {
        let through = count as u64;
        record.checkpoint =
            Some(DocumentCheckpoint { through, bytes: 0, later_changes: 0, later_bytes: 0 });
        rows.insert((Space::DocumentCheckpoint, part), state(count).to_checkpoint());
    }
    for (sequence, change) in (1..).zip(changes).skip(in_base) {
        let hash = Hash32(change.hash().0);
        let bytes = change.raw_bytes().to_vec();
        let value = codec::encode(&ChangeRow { hash, bytes, following: None });
        rows.insert((Space::DocumentChange, keys::document_change(&row, sequence)), value);
    }
    rows.insert((Space::Document, row), codec::encode(&record));
    rows
}

fn load(rows: &MemoryRows) -> LoadedDocument<'_> {
    let (scope, key) = names();
    let stored = peat_gateway_state::query::document_state(rows, &scope.0, &scope.1, &key)
        .expect("valid rows");
    LoadedDocument::new(rows, scope, key, stored.expect("it exists")).expect("the document loads")
}

fn view(loaded: &LoadedDocument<'_>, heads: &[ChangeHash]) -> Result<Value, Error> {
    let options = ReadOptions { heads: heads.to_vec(), with_fields: true, form: Form::Said };
    loaded.view(&options).map(|view| json!(view))
}

fn page(loaded: &LoadedDocument<'_>, before: Option<usize>, limit: usize) -> Value {
    let page = loaded.page(before, limit, 0).expect("the page is read");
    json!({"items": page.items, "more": page.more})
}

/// Returns the responses to reads on both sides of each layout's boundaries.
fn responses(loaded: &LoadedDocument<'_>, changes: &[Change]) -> Vec<Value> {
    let versions = [0, 99, 100, 279, 280, 290].map(|at| vec![changes[at].hash()]);
    let versions = versions.into_iter().chain([Vec::new()]);
    let views = versions.map(|heads| view(loaded, &heads).expect("the version exists"));
    let pages =
        [(None, 20), (None, 21), (Some(281), 3), (Some(102), 3), (Some(3), 9), (Some(1), 9)];
    views.chain(pages.map(|(before, limit)| page(loaded, before, limit))).collect()
}

/// Writes a history with a new actor for each change, as released devices do.
fn history(mut edit: impl FnMut(&mut AutoCommit, usize)) -> Vec<Change> {
    let mut device = AutoCommit::new();
    for number in 0..CHANGES {
        device.set_actor(ActorId::from((number as u64 + 256).to_be_bytes()));
        edit(&mut device, number);
        device.commit();
    }
    device.get_changes(&[])
}

fn edit_fields(device: &mut AutoCommit, number: usize) -> Result<(), automerge::AutomergeError> {
    let child = |device: &AutoCommit, key| device.get(ROOT, key).map(|one| one.map(|one| one.1));
    match (number % 5, child(device, "list")?.zip(child(device, "text")?)) {
        (_, None) => {
            device.put(ROOT, "name", "unit")?;
            device.put(ROOT, "count", ScalarValue::counter(0))?;
            device.put_object(ROOT, "list", ObjType::List)?;
            device.put_object(ROOT, "text", ObjType::Text).map(drop)
        }
        (0, _) => device.increment(ROOT, "count", 2),
        (1, Some((list, _))) => device.insert(list, 0, number as u64),
        (2, Some((_, text))) => device.splice_text(text, 0, 0, "ü"),
        (3, Some((list, _))) if number.is_multiple_of(2) => device.delete(list, 0),
        _ => {
            let position = device.put_object(ROOT, "position", ObjType::Map)?;
            device.put(position, "lat", number as u64)
        }
    }
}

fn wrapped_text(number: usize) -> String {
    format!(r#"{{"name": "unit", "slow": {}.10, "fast": [{number}]}}"#, number / 70)
}

#[test]
fn responses_match_automerge_in_every_layout() {
    let histories = [
        history(|device, number| edit_fields(device, number).unwrap()),
        history(|device, at| device.put(ROOT, "data", wrapped_text(at).into_bytes()).unwrap()),
        history(|device, at| device.put(ROOT, "value", wrapped_text(at)).unwrap()),
    ];
    for changes in histories {
        let rows = store(&changes, Layout::default());
        let state = State::Automerge(Box::new(automerge(&changes)));
        let expected = responses(&LoadedDocument { state, ..load(&rows) }, &changes);
        for (base, checkpoint) in [
            (Base::Empty, None),
            (Base::Saved(100), Some(280)),
            (Base::Chunks(100), Some(CHANGES)),
            (Base::Saved(CHANGES), None),
        ] {
            let rows = store(&changes, Layout { base, checkpoint });
            let loaded = load(&rows);
            assert!(matches!(loaded.state, State::Materialized(_)));
            for (actual, expected) in responses(&loaded, &changes).iter().zip(&expected) {
                assert_eq!(actual, expected, "{base:?}, checkpoint {checkpoint:?}");
            }
        }
    }
}

/// Returns a history whose last change is concurrent with all changes after the first `branch`, and loses.
fn with_branch(branch: usize) -> Vec<Change> {
    let mut changes = history(|device, at| device.put(ROOT, "n", at as u64).expect("a valid edit"));
    let mut device = AutoCommit::new().with_actor(ActorId::from([0]));
    device.apply_changes(changes[..branch].to_vec()).expect("the changes are valid");
    device.put(ROOT, "n", "offline").expect("a valid edit");
    changes.extend(device.get_last_local_change());
    changes
}

#[test]
fn version_of_a_branch_excludes_concurrent_changes() {
    let changes = with_branch(50);
    let rows = store(&changes, Layout { base: Base::Empty, checkpoint: Some(280) });
    let loaded = load(&rows);
    let reference = State::Automerge(Box::new(automerge(&changes)));
    let reference = LoadedDocument { state: reference, ..load(&rows) };
    let [earlier, winner, loser] = [60, CHANGES - 1, CHANGES].map(|at| changes[at].hash());
    for heads in [&[][..], &[loser], &[winner], &[loser, earlier], &[earlier, winner]] {
        assert_eq!(view(&loaded, heads).unwrap(), view(&reference, heads).unwrap(), "{heads:?}");
    }
    let conflict = json!([{"action": "conflict", "path": ["n"], "value": "offline"}]);
    assert_eq!(page(&loaded, None, 1)["items"][0]["patches"], conflict);
    let unknown = view(&loaded, &[winner, ChangeHash([1; 32])]).unwrap_err();
    assert!(matches!(unknown, Error::UnknownVersion(_)), "{unknown}");
}

#[test]
fn trimmed_history_is_read_from_its_floor() {
    let changes = with_branch(50);
    let whole = store(&changes, Layout::default());
    let whole = load(&whole);
    for checkpoint in [None, Some(280)] {
        let rows = store(&changes, Layout { base: Base::Trimmed(100), checkpoint });
        let loaded = load(&rows);
        let current = view(&loaded, &[]).unwrap();
        assert_eq!((&current["changes"], &current["history_from"]), (&json!(301), &json!(101)));
        let first = [changes[100].hash()];
        assert_eq!(
            view(&loaded, &first).unwrap()["fields"],
            view(&whole, &first).unwrap()["fields"]
        );
        let floor = view(&loaded, &[changes[99].hash()]).unwrap();
        assert_eq!(
            (&floor["content"], &floor["fields"][0]["change"]),
            (&json!({"n": 99}), &json!(null))
        );
        // The branch is retained, but its version lacks changes that the floor includes.
        for gone in [98, CHANGES] {
            let error = view(&loaded, &[changes[gone].hash()]).unwrap_err();
            assert!(matches!(error, Error::TrimmedVersion(_)), "{error}");
        }
        let items = &page(&whole, Some(104), 3)["items"];
        assert_eq!(page(&loaded, Some(104), 10), json!({"items": items, "more": false}));
        assert_eq!(page(&loaded, Some(101), 10), json!({"items": [], "more": false}));
    }
}

#[test]
fn repeated_and_early_rows_of_a_release_are_listed_once_in_causal_order() {
    let changes = with_branch(50);
    let mut stored = changes.clone();
    stored.swap(10, 12);
    stored.insert(200, changes[20].clone());
    let clean = store(&changes, Layout::default());
    let stored = store(&stored, Layout::default());
    assert_eq!(page(&load(&stored), None, 1000), page(&load(&clean), None, 1000));
}

#[test]
fn fields_of_a_very_long_history_are_traced_only_through_its_last_changes() {
    const COUNT: usize = 17_000;
    let actor = ActorId::from([1]);
    let mut changes = Vec::<Change>::new();
    for number in 0..COUNT as u64 {
        let key = match COUNT as u64 - number {
            500 => "recent",
            1500 => "old",
            _ => "n",
        };
        let previous = (key == "n" && number > 0).then(|| OpId::new(number, &actor));
        // After a write of another field, the previous write of `n` is one change further back.
        let earlier = previous.iter().map(|id| OpId::new(id.0 - 1, &actor)).filter(|id| id.0 > 0);
        let operation = Op {
            action: OpType::Put(number.into()),
            obj: ObjectId::Root,
            key: Key::Map(key.into()),
            pred: earlier.chain(previous.clone()).collect(),
            insert: false,
        };
        changes.push(Change::from(ExpandedChange {
            operations: vec![operation],
            actor_id: actor.clone(),
            hash: None,
            author: None,
            seq: number + 1,
            start_op: NonZeroU64::MIN.saturating_add(number),
            time: 0,
            message: None,
            deps: changes.last().map(Change::hash).into_iter().collect(),
            extra_bytes: Vec::new(),
        }));
    }
    let mut rows = store(&changes, Layout { base: Base::Empty, checkpoint: Some(COUNT - 100) });
    let hash = |back: usize| json!(changes[COUNT - back].hash().to_string());
    let early = view(&load(&rows), &[changes[COUNT - 200].hash()]).unwrap();
    assert_eq!(early["fields"][1]["change"]["hash"], hash(1500));
    assert_eq!(early["fields"][0]["before"], COUNT - 201);

    // Reads of the newest part don't depend on old rows.
    let ((org, app), key) = names();
    let old_row = keys::document_change(&keys::document(&org, &app, &key), 15_000);
    rows.insert((Space::DocumentChange, old_row), b"corrupt".to_vec()).unwrap();
    let loaded = load(&rows);
    let fields = &view(&loaded, &[]).unwrap()["fields"];
    assert_eq!((&fields[0]["change"]["hash"], &fields[0]["before"]), (&hash(1), &json!(COUNT - 2)));
    assert_eq!((&fields[1]["change"], &fields[2]["change"]["hash"]), (&json!(null), &hash(500)));
    assert_eq!(page(&loaded, None, 100)["items"][99]["hash"], hash(100));
    assert_eq!(view(&loaded, &[changes[COUNT - 50].hash()]).unwrap()["content"]["n"], COUNT - 50);
    assert!(loaded.page(None, 101, 0).is_err());
}
