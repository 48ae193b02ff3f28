use std::io::Write as _;

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ObjType, ROOT};
use flate2::write::DeflateEncoder;
use sha2::{Digest as _, Sha256};

use super::document as saved_document;
use super::patches::check_patches_size;
use super::*;
use crate::framing::MAGIC;

/// A row count that a column can declare but that could never be decoded.
const ENDLESS: i64 = 1 << 60;

fn unsigned(out: &mut Vec<u8>, number: u64) {
    leb128::write::unsigned(out, number).unwrap();
}

/// Encodes a column that repeats `value` for `rows` rows.
fn run(rows: i64, value: &[u8]) -> Vec<u8> {
    let mut column = Vec::new();
    leb128::write::signed(&mut column, rows).unwrap();
    column.extend(value);
    column
}

/// Encodes a column of `rows` nulls.
fn nulls(rows: u64) -> Vec<u8> {
    let mut column = vec![0];
    unsigned(&mut column, rows);
    column
}

/// Builds the body of the first change by actor 7, starting at operation 1.
fn change_body(columns: &[(u64, Vec<u8>)]) -> Vec<u8> {
    let mut body = vec![0, 1, 7, 1, 1, 0, 0, 0];
    unsigned(&mut body, columns.len() as u64);
    for (name, data) in columns {
        unsigned(&mut body, *name);
        unsigned(&mut body, data.len() as u64);
    }
    body.extend(columns.iter().flat_map(|(_, data)| data));
    body
}

/// Builds a chunk with a valid checksum. A deflated chunk has the checksum of its inflated form.
fn chunk(kind: u8, body: &[u8]) -> Vec<u8> {
    let hashed_kind = if kind == 2 { 1 } else { kind };
    let mut hashed = vec![hashed_kind];
    unsigned(&mut hashed, body.len() as u64);
    hashed.extend(body);
    let mut chunk = MAGIC.to_vec();
    chunk.extend(&Sha256::digest(&hashed)[..4]);
    chunk.push(kind);
    let body = if kind == 2 { deflated(body) } else { body.to_vec() };
    unsigned(&mut chunk, body.len() as u64);
    chunk.extend(body);
    chunk
}

fn deflated(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = DeflateEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn changes_of(blob: &[u8]) -> Result<Vec<Change>, ChunkError> {
    changes(blob, &mut DecodeBudget::default())
}

/// Builds the columns of `rows` operations that set the same root key to null.
fn puts(rows: i64) -> Vec<(u64, Vec<u8>)> {
    vec![
        (0x15, run(rows, b"\x01k")),
        (0x34, run(rows, b"")),
        (0x42, run(rows, b"\x01")),
        (0x56, run(rows, b"\x00")),
        (0x70, run(rows, b"\x00")),
    ]
}

#[test]
fn concatenated_documents_and_changes_are_split() {
    let mut document = AutoCommit::new();
    document.put(ROOT, "a", 1).unwrap();
    document.commit();
    let saved = document.save();
    document.put(ROOT, "b", "x".repeat(1000)).unwrap();
    let late = document.get_changes(&[]);
    let mut blob = saved;
    let deflated = late[1].clone().bytes().into_owned();
    assert_eq!(deflated[8], 2, "a long change is sent deflated");
    blob.extend_from_slice(&deflated);
    let found = changes_of(&blob).unwrap();
    let hashes: Vec<_> = found.iter().map(Change::hash).collect();
    assert_eq!(hashes, vec![late[0].hash(), late[1].hash()]);
    assert_eq!(found[1].raw_bytes(), late[1].raw_bytes());
    assert_eq!(saved_document(&blob).unwrap().get_heads(), document.get_heads());
}

#[test]
fn truncated_or_corrupt_chunks_never_panic() {
    let mut document = AutoCommit::new();
    document.put(ROOT, "a", 1).unwrap();
    let saved = document.save();
    for end in 1..saved.len() {
        assert!(changes_of(&saved[..end]).is_err(), "cut at {end}");
    }
    for at in 0..saved.len() {
        let mut flipped = saved.clone();
        flipped[at] ^= 0xff;
        drop(changes_of(&flipped));
    }
}

#[test]
fn automerge_reads_manually_encoded_changes() {
    for kind in [1, 2] {
        let found = changes_of(&chunk(kind, &change_body(&puts(3)))).unwrap();
        assert_eq!(found[0].len(), 3, "type {kind}");
    }
}

#[test]
fn automerge_panic_becomes_an_error() {
    let mut columns = puts(1);
    // An object whose counter matches no operation.
    columns.splice(..0, [(0x01, run(1, b"\x00")), (0x02, run(1, b"\x80\x80\x80\x80\x20"))]);
    let result = changes_of(&chunk(1, &change_body(&columns)));
    assert!(matches!(result, Err(ChunkError::Body(_))), "{result:?}");
}

#[test]
fn small_chunks_that_expand_to_too_many_operations_are_rejected() {
    let too_large = |body: &[u8], what: &str| {
        for kind in [1, 2] {
            let result = changes_of(&chunk(kind, body));
            assert!(matches!(result, Err(ChunkError::TooLarge(_))), "{what}: {result:?}");
        }
    };
    too_large(&change_body(&puts(ENDLESS)), "the same operation");
    too_large(&change_body(&[(0x42, nulls(u64::MAX))]), "empty rows");
    too_large(&change_body(&[(0x70, run(1, &[0xff, 0xff, 0xff, 0x7f]))]), "predecessors");
    too_large(&change_body(&[(0x34, vec![0xff, 0xff, 0xff, 0x7f])]), "booleans");
    let long = [&[0x80, 0x80, 0x40][..], &[b'k'; 1 << 20]].concat();
    too_large(&change_body(&[(0x15, run(1000, &long))]), "a long key a thousand times");
}

#[test]
fn inflated_size_is_limited() {
    let zeros = vec![0; 1 << 20];
    let mut encoder = DeflateEncoder::new(Vec::new(), flate2::Compression::best());
    for _ in 0..300 {
        encoder.write_all(&zeros).unwrap();
    }
    let bomb = encoder.finish().unwrap();
    assert!(bomb.len() < 1 << 20);
    let mut change = [&MAGIC[..], &[0; 4], &[2]].concat();
    unsigned(&mut change, bomb.len() as u64);
    change.extend(&bomb);
    assert!(matches!(changes_of(&change), Err(ChunkError::TooLarge(_))));

    // No actors, no heads, no columns of changes, one deflated column of operations.
    let mut body = vec![0, 0, 0, 1, 0x57 | 0x08];
    unsigned(&mut body, bomb.len() as u64);
    body.extend(&bomb);
    let saved = chunk(0, &body);
    assert!(matches!(changes_of(&saved), Err(ChunkError::TooLarge(_))));
    assert!(matches!(saved_document(&saved), Err(ChunkError::TooLarge(_))));
}

#[test]
fn long_actor_ids_and_too_many_changes_are_rejected() {
    let mut long_actor = vec![0, 65];
    long_actor.extend([7; 65]);
    long_actor.extend([1, 1, 0, 0, 0, 0]);
    assert!(matches!(changes_of(&chunk(1, &long_actor)), Err(ChunkError::TooLarge(_))));
    // No actors, no heads, one column of changes, no operations.
    let column = run(1 << 20, b"\x00");
    let mut document = vec![0, 0, 1, 0x01, column.len() as u8, 0];
    document.extend(column);
    assert!(matches!(changes_of(&chunk(0, &document)), Err(ChunkError::TooLarge(_))));
}

#[test]
fn duplicate_columns_and_actors_are_rejected() {
    let hidden = change_body(&[(0x42, vec![]), (0x42, run(1, b"\x01"))]);
    assert!(matches!(changes_of(&chunk(1, &hidden)), Err(ChunkError::Framing(_))));
    let mut twice = vec![0, 1, 7, 1, 1, 0, 0, 1, 1, 7, 0];
    twice.extend(run(1, b""));
    assert!(matches!(changes_of(&chunk(1, &twice)), Err(ChunkError::Framing(_))));
}

#[test]
fn many_chunks_of_one_message_share_its_limits() {
    let one = chunk(1, &change_body(&puts(1 << 20)));
    let mut budget = DecodeBudget::default();
    let taken = (0..100).take_while(|_| {
        let chunk = take_chunk(&mut one.as_slice()).unwrap();
        budget.charge_chunk(chunk.kind, chunk.body).is_ok()
    });
    assert_eq!(taken.count(), 16);
}

#[test]
fn deeply_nested_change_exceeds_the_patch_limit() {
    let mut document = AutoCommit::new();
    let mut inner = ROOT;
    for _ in 0..3000 {
        inner = document.put_object(&inner, "k", ObjType::Map).unwrap();
    }
    let nested = document.get_changes(&[]).remove(0);
    let empty = Automerge::new();
    assert!(matches!(check_patches_size(&empty, &nested), Err(ChunkError::TooLarge(_))));

    // Builds the nesting over many changes. A few operations at the deepest level then exceed the limit.
    let mut document = AutoCommit::new();
    let mut inner = ROOT;
    for _ in 0..50 {
        for _ in 0..200 {
            inner = document.put_object(&inner, "k", ObjType::Map).unwrap();
        }
        document.commit();
    }
    let before = document.get_heads();
    let deep = document.fork();
    for at in 0..1000 {
        document.put(&inner, format!("{at}"), 1).unwrap();
    }
    let late = document.get_changes(&before).remove(0);
    let deep = Automerge::load(&{ deep }.save()).unwrap();
    assert!(matches!(check_patches_size(&deep, &late), Err(ChunkError::TooLarge(_))));
}

#[test]
fn text_of_a_million_characters_fits_in_one_change() {
    let mut document = AutoCommit::new();
    let text = document.put_object(ROOT, "text", ObjType::Text).unwrap();
    document.splice_text(&text, 0, 0, &"ab".repeat(500_000)).unwrap();
    let change = document.get_changes(&[]).remove(0);
    let found = changes_of(&change.clone().bytes()).unwrap();
    assert_eq!(found[0].hash(), change.hash());
    check_patches_size(&Automerge::new(), &found[0]).unwrap();
}

#[test]
fn text_is_charged_for_its_path_once_per_insertion() {
    let mut document = AutoCommit::new();
    let inner =
        (0..30).fold(ROOT, |inner, _| document.put_object(&inner, "k", ObjType::Map).unwrap());
    let text = document.put_object(inner, "text", ObjType::Text).unwrap();
    document.splice_text(&text, 0, 0, &"a".repeat(200_000)).unwrap();
    let whole = document.get_changes(&[]).remove(0);
    check_patches_size(&Automerge::new(), &whole).unwrap();

    // The same characters, each in a place of its own, are as many patches.
    let before = document.get_heads();
    let mut base = document.fork();
    for at in 0..150_000 {
        document.splice_text(&text, 2 * at + 1, 0, "b").unwrap();
    }
    let scattered = document.get_changes(&before).remove(0);
    assert!(matches!(
        check_patches_size(base.document(), &scattered),
        Err(ChunkError::TooLarge(_))
    ));
}
