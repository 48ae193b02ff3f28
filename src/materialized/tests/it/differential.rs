//! Applies random histories to both implementations.

use automerge::transaction::Transactable as _;
use automerge::{
    ActorId, AutoCommit, Automerge, Change, ChangeHash, ObjId, ObjType, PatchLog, Prop, ROOT,
    ReadDoc as _, ScalarValue,
};
use fastrand::Rng;
use peat_gateway_materialized::{Document, SavedDocument};
use peat_gateway_mesh::{json, patches, value_wrapper};
use serde_json::{Value, json};

use crate::fleet::{Workload, history, seeds, shuffle};
use crate::replay::{parse, replay};

/// The patch for an edit of an object that is no longer kept.
const DROPPED: &str = r#"{"action":"conflict","path":[]}"#;

/// Applies a change with Automerge and returns its patches.
fn apply_reference(reference: &mut Automerge, change: &Change) -> String {
    let mut log = PatchLog::active();
    reference.apply_changes_log_patches([change.clone()], &mut log).expect("the change is valid");
    let logged = reference.make_patches(&mut log);
    patches::of_change(reference, change, &logged)
}

fn hashes(document: &Document) -> Vec<ChangeHash> {
    document.heads().iter().map(|head| head.hash).collect()
}

/// Checks content, heads, replay and checkpoints after every change. `compare` receives the actual and the
/// expected patches.
fn check(workload: Workload, seed: u64, mut compare: impl FnMut(&Automerge, &str, &str)) {
    let mut reference = Automerge::new();
    let mut consumer = json!({});
    let mut document = Document::default();
    let mut restored = Document::default();
    for (number, change) in history(seed, workload, 50).iter().enumerate() {
        let expected = apply_reference(&mut reference, change);
        let actual = document.apply_with_patches(change, usize::MAX).expect("the change is valid");
        let context = format!("seed {seed}, change {number}: {actual}");
        assert_eq!(document.to_json(), json::document(&reference), "{context}");
        assert_eq!(document.content_text(), json::content_text(&reference), "{context}");
        assert_eq!(document.value_text(), value_wrapper::text(&reference), "{context}");
        assert_eq!(document.stored_in(), value_wrapper::stored_in(&reference), "{context}");
        assert_eq!(hashes(&document), reference.get_heads(), "{context}");
        if workload != Workload::Wrapped {
            replay(&mut consumer, &actual);
            assert_eq!(consumer, document.to_json(), "{context}");
        }
        for number in written_numbers(change).filter(|number| expected.contains(number)) {
            assert!(
                actual.contains(&number) || actual.contains(DROPPED),
                "{number} is not reported; {context}"
            );
        }
        compare(&reference, &actual, &expected);
        assert_eq!(restored.apply_with_patches(change, usize::MAX), Ok(actual), "{context}");
        if number % 7 == 0 {
            let checkpoint = restored.to_checkpoint();
            assert_eq!(checkpoint, document.to_checkpoint(), "{context}");
            restored = Document::from_checkpoint(&checkpoint).expect("the checkpoint is valid");
            assert_eq!(restored.memory_bytes(), document.memory_bytes(), "{context}");
        }
    }
}

/// Returns the random 64-bit numbers that a change wrote.
fn written_numbers(change: &Change) -> impl Iterator<Item = String> {
    let values = change.decode().operations.into_iter().filter_map(|one| one.primitive_value());
    values.filter_map(|value| match value {
        ScalarValue::Uint(number) => Some(number.to_string()),
        ScalarValue::Timestamp(number) => Some(number.to_string()),
        _ => None,
    })
}

/// Returns the patches that change the content.
fn edits(patches: &str) -> Vec<Value> {
    parse(patches).into_iter().filter(|patch| patch["action"] != "conflict").collect()
}

#[test]
fn sequential_changes_have_identical_patches() {
    for seed in seeds(8) {
        check(Workload::Sequential, seed, |_, actual, expected| {
            assert_eq!(actual, expected, "seed {seed}")
        });
    }
}

/// Automerge also writes a conflict's winner again when only a loser is removed.
#[test]
fn concurrent_changes_have_identical_edits_unless_automerge_repeats_a_value() {
    for workload in [Workload::Plain, Workload::Wrapped] {
        let mut all = 0;
        let mut identical = 0;
        let mut with_identical_edits = 0;
        for seed in seeds(6) {
            check(workload, seed, |_, actual, expected| {
                let ours = edits(actual);
                let theirs = edits(expected);
                let repeats =
                    theirs.iter().any(|one| one["action"] == "put" && !ours.contains(one));
                assert!(ours == theirs || repeats, "seed {seed}: {actual} instead of {expected}");
                all += 1;
                identical += usize::from(actual == expected);
                with_identical_edits += usize::from(ours == theirs);
            });
        }
        eprintln!(
            "{workload:?}: {identical} of {all} identical, {with_identical_edits} without conflicts"
        );
    }
}

#[test]
fn counters_marks_and_blocks_match_automerge() {
    let marks =
        |patches: &str| parse(patches).into_iter().filter(|patch| patch["action"] == "mark");
    for seed in seeds(15) {
        check(Workload::Rich, seed, |reference, actual, expected| {
            let context = format!("seed {seed}: {actual} instead of {expected}");
            let mut ours = Vec::new();
            for patch in marks(actual) {
                assert_eq!(confirmed(reference, &patch), marked_characters(&patch), "{context}");
                ours.extend(marked_characters(&patch));
            }
            // Automerge may report the marks of a second text under the first one's path.
            let mut theirs = marks(expected).flat_map(|patch| confirmed(reference, &patch));
            assert!(theirs.all(|one| ours.contains(&one)), "{context}");
        });
    }
}

/// Returns the name, index and value of each mark of each character in a patch.
fn marked_characters(patch: &Value) -> Vec<(Value, u64, Value)> {
    let mut characters = Vec::new();
    for mark in patch["marks"].as_array().into_iter().flatten() {
        let indexes = mark["start"].as_u64().unwrap_or(0)..mark["end"].as_u64().unwrap_or(0);
        characters.extend(indexes.map(|at| (mark["name"].clone(), at, mark["value"].clone())));
    }
    characters
}

/// Returns those of a patch's marked characters that the text at its path has.
fn confirmed(reference: &Automerge, patch: &Value) -> Vec<(Value, u64, Value)> {
    let child = |object: ObjId, step: &Value| {
        let index = || Prop::from(step.as_u64().unwrap_or(0) as usize);
        Some(reference.get(object, step.as_str().map_or_else(index, Prop::from)).ok()??.1)
    };
    let text = patch["path"].as_array().into_iter().flatten().try_fold(ROOT, child);
    let marks = reference.marks(text.expect("the path exists")).expect("the object is a text");
    let mut characters = marked_characters(patch);
    characters.retain(|(name, at, value)| {
        let mark = marks
            .iter()
            .find(|one| name == one.name() && (one.start..one.end).contains(&(*at as usize)));
        value.as_i64() == mark.and_then(|mark| mark.value().as_i64())
    });
    characters
}

#[test]
fn state_does_not_depend_on_the_order_of_changes() {
    for seed in seeds(2) {
        let changes = history(seed, Workload::Rich, 150);
        let mut reference = Automerge::new();
        reference.apply_changes(changes.clone()).unwrap();
        for order in 0..4 {
            let mut document = Document::default();
            for change in shuffle(changes.clone(), &mut Rng::with_seed(order)) {
                document.apply(&change).unwrap();
            }
            assert_eq!(document.to_json(), json::document(&reference), "seed {seed}");
        }
    }
}

/// Insertions at the same few positions have to skip long runs of concurrent ones, across the levels of the tree.
#[test]
fn long_text_with_concurrent_insertions_matches_automerge() {
    for seed in seeds(2) {
        let mut random = Rng::with_seed(seed);
        let mut merged = AutoCommit::new().with_actor(ActorId::from([0]));
        let text = merged.put_object(ROOT, "t", ObjType::Text).unwrap();
        for _ in 0..3 {
            let mut devices: Vec<AutoCommit> = (0..5).map(|_| merged.fork()).collect();
            for device in &mut devices {
                device.set_actor(ActorId::from(random.u64(..).to_le_bytes()));
                for _ in 0..4 {
                    let length = device.length(&text);
                    let at = [0, length, length / 2, random.usize(..=length)][random.usize(..4)];
                    let added: String =
                        (0..random.usize(..200)).map(|_| random.alphanumeric()).collect();
                    let deleted = random.usize(..=(length - at).min(60)).cast_signed();
                    device.splice_text(&text, at, deleted, &added).unwrap();
                    device.commit();
                }
                merged.merge(device).unwrap();
            }
        }
        let mut document = Document::default();
        let mut consumer = json!({});
        for change in shuffle(merged.get_changes(&[]), &mut random) {
            replay(&mut consumer, &document.apply_with_patches(&change, usize::MAX).unwrap());
        }
        assert_eq!(document.to_json(), json::document(&merged), "seed {seed}");
        assert_eq!(consumer, document.to_json(), "seed {seed}");
    }
}

#[test]
fn saved_document_yields_the_same_changes_and_state() {
    for seed in seeds(10) {
        let changes = history(seed, Workload::Rich, 60);
        let (earlier, later) = changes.split_at(Rng::with_seed(seed).usize(..=changes.len()));
        let mut reference = Automerge::new();
        reference.apply_changes(earlier.to_vec()).unwrap();
        let bytes = reference.save();
        let mut document = SavedDocument::read(&bytes).unwrap().state().unwrap();
        assert_eq!(document.to_json(), json::document(&reference), "seed {seed}");
        assert_eq!(hashes(&document), reference.get_heads(), "seed {seed}");

        reference.apply_changes(later.to_vec()).unwrap();
        let bytes = reference.save();
        let saved = SavedDocument::read(&bytes).unwrap();
        assert_eq!(raw(&saved.changes().unwrap()), raw(&changes), "seed {seed}");
        let roots = reference.get_changes_meta(&[]).into_iter().filter(|one| one.deps.is_empty());
        let mut roots: Vec<ChangeHash> = roots.map(|one| one.hash).collect();
        roots.sort();
        assert_eq!(saved.roots().unwrap(), roots, "seed {seed}");
        let is_old = |hash: &ChangeHash| earlier.iter().any(|change| change.hash() == *hash);
        let mut deps = later.iter().flat_map(Change::deps).copied().chain(reference.get_heads());
        let continues_heads = deps.all(|dep| !is_old(&dep) || hashes(&document).contains(&dep));
        let added = saved.changes_after(document.heads()).unwrap();
        assert_eq!(added.as_deref().map(raw), continues_heads.then(|| raw(later)), "seed {seed}");

        for change in later {
            document.apply(change).unwrap();
        }
        assert_eq!(document.to_json(), json::document(&reference), "seed {seed}");
        assert_eq!(document.heads(), saved.state().unwrap().heads(), "seed {seed}");
        assert_eq!(document.roots(), roots, "seed {seed}");
        assert_eq!(document.change_count(), changes.len() as u64);
    }
}

#[test]
fn newest_change_is_rebuilt_exactly_whichever_operations_are_skipped() {
    for seed in seeds(3) {
        let changes = history(seed, Workload::Rich, 60);
        let mut reference = Automerge::new();
        reference.apply_changes(changes.clone()).unwrap();
        for change in changes {
            let before = Document::of(&reference.fork_at(change.deps()).unwrap()).unwrap();
            let bytes = reference.fork_at(&[change.hash()]).unwrap().save();
            let added = SavedDocument::read(&bytes).unwrap().changes_after(before.heads()).unwrap();
            // A change also depends on its actor's previous one, which needn't be a head.
            let expected = (hashes(&before).len() == change.deps().len()).then(|| raw(&[change]));
            assert_eq!(added.as_deref().map(raw), expected, "seed {seed}");
        }
    }
}

fn raw(changes: &[Change]) -> Vec<Vec<u8>> {
    let mut raw: Vec<Vec<u8>> = changes.iter().map(|change| change.raw_bytes().to_vec()).collect();
    raw.sort();
    raw
}
