//! Checks that malformed input is rejected without a panic, and leaves the document intact.

use std::num::NonZeroU64;

use automerge::legacy::{ElementId, Key, ObjectId, OpId, OpType};
use automerge::transaction::Transactable as _;
use automerge::{AutoCommit, Automerge, Change, ExpandedChange, ObjType, ROOT};
use fastrand::Rng;
use peat_gateway_materialized::{ApplyError, DecodeError, Document};
use peat_gateway_mesh::json::{self, JSON_DEPTH_MAX};

use crate::fleet::{Workload, history, seeds};
use crate::golden::HEADER_BYTES;

fn mutate(change: &mut ExpandedChange, ids: &[OpId], random: &mut Rng) {
    let id = ids[random.usize(..ids.len())].clone();
    let at = random.usize(..change.operations.len().max(1));
    let Some(operation) = change.operations.get_mut(at) else { return };
    match random.u8(..11) {
        0 => operation.obj = ObjectId::Id(id),
        1 => operation.obj = ObjectId::Root,
        2 => operation.key = Key::Seq(ElementId::Id(id)),
        3 => operation.key = Key::head(),
        4 => operation.key = Key::Map("a".into()),
        5 => operation.insert ^= true,
        6 => operation.pred = vec![id].into(),
        7 => operation.action = OpType::Make(ObjType::Table),
        8 => operation.action = OpType::Increment(i64::MAX),
        9 => operation.action = OpType::MarkEnd(true),
        _ => {
            change.start_op = NonZeroU64::new(id.0).unwrap_or(NonZeroU64::MIN);
            change.actor_id = id.1;
        }
    }
}

#[test]
fn rejected_change_leaves_the_document_unchanged() {
    let mut accepted = 0;
    let mut rejected = 0;
    for seed in seeds(8) {
        let mut random = Rng::with_seed(seed);
        let mut document = Document::default();
        let changes = history(seed, Workload::Rich, 40);
        let ids = |change: &Change| -> Vec<OpId> {
            (change.start_op().get()..=change.max_op())
                .map(|at| OpId::new(at, change.actor_id()))
                .collect()
        };
        let ids: Vec<OpId> = changes.iter().flat_map(ids).collect();
        for change in &changes {
            let mut decoded = change.decode();
            mutate(&mut decoded, &ids, &mut random);
            for change in [&Change::from(decoded), change] {
                let before = document.to_checkpoint();
                if document.apply_with_patches(change, usize::MAX).is_ok() {
                    accepted += 1;
                    let restored = Document::from_checkpoint(&document.to_checkpoint());
                    assert_eq!(
                        restored.map(|one| one.to_json()),
                        Ok(document.to_json()),
                        "seed {seed}"
                    );
                } else {
                    rejected += 1;
                    assert_eq!(document.to_checkpoint(), before, "seed {seed}");
                }
            }
        }
    }
    assert!(accepted > 0 && rejected > 0);
}

#[test]
fn checkpoint_of_a_newer_release_is_rejected() {
    let mut checkpoint = Document::default().to_checkpoint();
    assert!(
        Document::is_checkpoint(&checkpoint) && !Document::is_checkpoint(&Automerge::new().save())
    );
    checkpoint[HEADER_BYTES - 1] = 2;
    assert_eq!(Document::from_checkpoint(&checkpoint).err(), Some(DecodeError::UnknownVersion(2)));
}

#[test]
fn deep_nesting_is_cut_off_and_its_patches_are_limited() {
    let mut device = AutoCommit::new();
    let mut object = ROOT;
    let mut document = Document::default();
    for levels in 2..=JSON_DEPTH_MAX + 1 {
        object = device.put_object(&object, "o", ObjType::Map).unwrap();
        document.apply(&device.get_last_local_change().unwrap()).unwrap();
        assert_eq!(document.is_too_deep(), levels > JSON_DEPTH_MAX);
    }
    let mut change = device.get_last_local_change().unwrap().decode();
    let first = change.start_op.get();
    let template = change.operations[0].clone();
    let nested = |counter| automerge::legacy::Op {
        obj: ObjectId::Id(OpId::new(counter, &change.actor_id)),
        ..template.clone()
    };
    change.operations = (first..first + 20_000).map(nested).collect();
    change.start_op = change.start_op.saturating_add(1);
    change.deps = device.get_heads();
    let patches = document.apply_with_patches(&change.into(), 100_000);
    assert_eq!(patches, Err(ApplyError::PatchesTooLarge(100_000)));
    assert_eq!(
        Document::from_checkpoint(&document.to_checkpoint()).unwrap().to_json(),
        json::document(&device)
    );
}
