//! Checkpoints are stored, so every later release must read them. A new layout needs a new format version and a
//! new cluster version; never regenerate `checkpoint-1.bin`.

use std::io::Read as _;

use automerge::marks::{ExpandMark, Mark};
use automerge::transaction::Transactable as _;
use automerge::{ActorId, AutoCommit, AutomergeError, Change, ObjType, ROOT, ScalarValue};
use flate2::read::ZlibDecoder;
use peat_gateway_materialized::Document;
use serde_json::json;

use crate::replay::parse;

pub(crate) const CHECKPOINT: &[u8] = include_bytes!("../golden/checkpoint-1.bin");
/// The size of a checkpoint's magic bytes and version.
pub(crate) const HEADER_BYTES: usize = 5;

/// Returns a checkpoint's body. Its compressed form may differ between versions of zlib.
pub(crate) fn body(checkpoint: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    let read = ZlibDecoder::new(&checkpoint[HEADER_BYTES..]).read_to_end(&mut body);
    read.expect("the checkpoint is valid");
    body
}

/// Returns the changes of the golden checkpoint, which use every tag, and a concurrent change that follows it.
fn changes() -> Result<(Vec<Change>, Vec<Change>), AutomergeError> {
    let mut device = AutoCommit::new().with_actor(ActorId::from([1; 16]));
    let list = device.put_object(ROOT, "list", ObjType::List)?;
    let scalars: [ScalarValue; 10] = [
        ScalarValue::Null,
        false.into(),
        true.into(),
        u64::MAX.into(),
        (-2_i64).into(),
        1.5.into(),
        "ü".into(),
        vec![0_u8, 255].into(),
        ScalarValue::counter(3),
        ScalarValue::Timestamp(-4),
    ];
    device.splice(&list, 0, 0, scalars)?;
    device.increment(&list, 8, 2)?;
    let item = device.insert_object(&list, 0, ObjType::Map)?;
    let map = device.put_object(ROOT, "map", ObjType::Map)?;
    device.put(&map, "kept", 1)?;
    let text = device.put_object(ROOT, "text", ObjType::Text)?;
    device.splice_text(&text, 0, 0, "a𝄞cd")?;
    device.mark(&text, Mark::new("bold".to_owned(), true, 0, 2), ExpandMark::None)?;
    let mut offline = device.fork().with_actor(ActorId::from([2]));
    device.splice_text(&text, 2, 1, "")?;
    device.delete(&list, 0)?;
    device.delete(ROOT, "map")?;
    device.put(ROOT, "conflict", "wins")?;
    let mut unrelated = AutoCommit::new().with_actor(ActorId::from([3]));
    unrelated.put(ROOT, "conflict", "loses")?;
    device.merge(&mut unrelated)?;

    offline.put(&item, "late", 2)?;
    offline.put(&map, "late", 3)?;
    offline.splice_text(&text, 3, 0, "X")?;
    offline.mark(&text, Mark::new("bold".to_owned(), true, 1, 4), ExpandMark::None)?;
    Ok((device.get_changes(&[]), offline.get_last_local_change().into_iter().collect()))
}

#[test]
fn golden_checkpoint_is_read_and_written_unchanged() {
    let (earlier, later) = changes().unwrap();
    let written = Document::load(&[], earlier.iter().map(Change::raw_bytes)).unwrap();
    assert_eq!(written.to_checkpoint()[..HEADER_BYTES], CHECKPOINT[..HEADER_BYTES]);
    assert_eq!(body(&written.to_checkpoint()), body(CHECKPOINT));

    let mut read = Document::from_checkpoint(CHECKPOINT).unwrap();
    let list = json!([null, false, true, u64::MAX, -2, 1.5, "ü", "AP8=", 5, -4]);
    assert_eq!(read.to_json(), json!({"conflict": "wins", "list": list, "text": "a𝄞d"}));
    assert_eq!((read.heads(), read.roots()), (written.heads(), written.roots()));
    assert_eq!((read.roots().len(), read.values_at(&["conflict".into()]).len()), (2, 2));
    assert_eq!(Document::checkpoint_change_count(CHECKPOINT), Ok(3));
    let marks = json!([{"name": "bold", "start": 2, "end": 3, "value": true}]);
    assert_eq!(
        parse(&read.apply_with_patches(&later[0], usize::MAX).unwrap()),
        [
            json!({"action": "splice_text", "path": ["text", 2], "value": "X"}),
            json!({"action": "mark", "path": ["text"], "marks": marks}),
            json!({"action": "conflict", "path": ["list", 0], "value": {"late": 2}}),
            json!({"action": "conflict", "path": ["map"], "value": {"kept": 1, "late": 3}}),
        ]
    );
}
