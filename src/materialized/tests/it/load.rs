//! Checks that stored histories load to Automerge's result, in the expected representation.

use automerge::transaction::Transactable as _;
use automerge::{ActorId, AutoCommit, Automerge, Change, ObjType, ROOT};
use fastrand::Rng;
use peat_gateway_materialized::{
    DecodeError, Document, LONG_HISTORY_CHANGES, SavedDocument, State, changes_of,
};

use crate::fleet::{Workload, history, seeds};

fn automerge(changes: &[Change]) -> Automerge {
    let mut document = Automerge::new();
    document.apply_changes(changes.to_vec()).expect("the changes are valid");
    document
}

fn rows(changes: &[Change]) -> impl Iterator<Item = &[u8]> {
    changes.iter().map(Change::raw_bytes)
}

fn chunks(changes: &[Change]) -> Vec<u8> {
    rows(changes).flatten().copied().collect()
}

#[track_caller]
fn assert_matches(state: &State, reference: &Automerge, seed: u64) {
    let reference = State::Automerge(Box::new(reference.clone()));
    let results = |state: &State| {
        let texts = (state.content_text(), state.unwrapped_text(), state.stored_in());
        (state.heads(), texts, state.is_empty(), state.is_too_deep())
    };
    assert_eq!(results(state), results(&reference), "seed {seed}");
}

#[test]
fn every_kind_of_base_loads_to_the_same_state() {
    for seed in seeds(4) {
        let workload = if seed % 4 == 3 { Workload::Wrapped } else { Workload::Rich };
        let changes = history(seed, workload, 40);
        let (earlier, later) = changes.split_at(Rng::with_seed(seed).usize(2..=changes.len()));
        let reference = automerge(&changes);
        let saved = automerge(earlier);
        let (first, second) = earlier.split_at(earlier.len() / 2);
        let mut compressed = earlier.to_vec();
        let expected = Document::of(&reference).unwrap();
        let bases = [
            saved.save(),
            chunks(earlier),
            compressed.iter_mut().flat_map(|change| change.bytes().into_owned()).collect(),
            [automerge(first).save(), chunks(second)].concat(),
            [automerge(first).save(), saved.save()].concat(),
            saved.bundle(earlier.iter().map(Change::hash)).unwrap().bytes().to_vec(),
            Document::of(&saved).unwrap().to_checkpoint(),
        ];
        for base in bases {
            let state = State::load(&base, rows(later)).unwrap();
            assert_matches(&state, &reference, seed);
            assert_eq!(matches!(state, State::Materialized(_)), Document::is_checkpoint(&base));
            let listed = changes_of(&base).map(|changes| changes.len()).ok();
            assert_eq!(listed, (!Document::is_checkpoint(&base)).then_some(earlier.len()));
            let document = Document::load(&base, rows(later)).unwrap();
            assert_eq!(document.roots(), expected.roots(), "seed {seed}");
            assert_eq!(document.change_count(), changes.len() as u64, "seed {seed}");
            assert_matches(&State::Materialized(document), &reference, seed);
        }
    }
}

#[test]
fn repeated_early_and_orphaned_changes_are_treated_as_in_automerge() {
    for seed in seeds(6) {
        let mut random = Rng::with_seed(seed);
        let changes = history(seed, Workload::Rich, 40);
        let earlier = &changes[..20];
        let mut later = changes[20..].to_vec();
        later.remove(random.usize(5..15));
        later.extend([changes[random.usize(..20)].clone(), later[0].clone()]);
        random.shuffle(&mut later);
        let mut reference = automerge(earlier);
        let base = reference.save();
        reference.apply_changes(later.clone()).unwrap();
        // A saved document is followed by the changes that wait for a dependency.
        for (base, later) in [(base, &later[..]), (reference.save(), &[])] {
            let document = Document::load(&base, rows(later)).unwrap();
            assert_matches(&State::Materialized(document), &reference, seed);
        }
        assert_matches(&State::Materialized(Document::of(&reference).unwrap()), &reference, seed);
    }
}

/// Returns a history that starts with a text and then overwrites a number, by one actor with a long ID or by a new
/// actor for each change.
fn overwriting(text: &str, actor_bytes: Option<usize>) -> Vec<Change> {
    let mut device = AutoCommit::new();
    for number in 0..=LONG_HISTORY_CHANGES as u64 {
        let actor = actor_bytes.map_or_else(|| number.to_be_bytes().to_vec(), |n| vec![1; n]);
        device.set_actor(ActorId::from(actor));
        if number == 0 {
            let object = device.put_object(ROOT, "text", ObjType::Text).expect("a valid edit");
            device.splice_text(object, 0, 0, text).expect("a valid edit");
        }
        device.put(ROOT, "n", number).expect("a valid edit");
        device.commit();
    }
    device.get_changes(&[])
}

#[test]
fn only_a_long_history_with_a_compact_state_is_materialized() {
    let is_materialized = |changes: &[Change]| {
        let reference = automerge(changes);
        let states = [State::load(&reference.save(), []), State::load(&[], rows(changes))];
        states.map(|state| {
            assert_matches(state.as_ref().unwrap(), &reference, 0);
            matches!(state, Ok(State::Materialized(_)))
        })
    };
    let small = overwriting("a", None);
    assert_eq!(is_materialized(&small), [true; 2]);
    assert_eq!(is_materialized(&small[..LONG_HISTORY_CHANGES]), [false; 2]);
    let is_slow = |count| {
        SavedDocument::read(&automerge(&small[..count]).save()).map(|one| one.is_slow_to_load())
    };
    assert_eq!([is_slow(256), is_slow(257)], [Ok(false), Ok(true)]);

    let large = overwriting(&"a".repeat(10_000), Some(16));
    assert_eq!(is_materialized(&large), [false; 2]);
    let document = Document::load(&[], rows(&large)).unwrap();
    assert!(!document.is_compact(30_000, 1) && document.is_compact(30_000, 1 << 20));

    let root = |actor: u8| {
        let mut device = AutoCommit::new().with_actor(ActorId::from([actor]));
        device.put(ROOT, "n", 0).unwrap();
        device.get_changes(&[])
    };
    let merged: Vec<Change> = small.iter().cloned().chain((0..16).flat_map(root)).collect();
    assert_eq!(is_materialized(&merged[..merged.len() - 1]), [true; 2]);
    assert_eq!(is_materialized(&merged), [false; 2]);

    let irregular = overwriting("a", Some(257));
    assert_eq!(is_materialized(&irregular), [false; 2]);
    assert!(matches!(Document::load(&[], rows(&irregular)), Err(DecodeError::Malformed(_))));
}

#[test]
fn edits_of_a_deleted_object_do_not_accumulate() {
    let mut device = AutoCommit::new();
    let map = device.put_object(ROOT, "m", ObjType::Map).unwrap();
    device.delete(ROOT, "m").unwrap();
    for number in 0..8 {
        device.commit();
        device.put(&map, number.to_string(), vec![0; 32 << 10]).unwrap();
    }
    let document = Document::load(&[], rows(&device.get_changes(&[]))).unwrap();
    assert!(document.memory_bytes() < 66 << 10, "{} bytes", document.memory_bytes());
}
