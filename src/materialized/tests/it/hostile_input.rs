//! Fuzzes the readers of checkpoints, saved documents and changes. Every test prints its seed; set
//! `PEAT_TEST_SEED` to reproduce one, and `PEAT_TEST_FUZZ_SECONDS` to run longer.

use std::io::Write as _;
use std::time::{Duration, Instant};

use automerge::{Automerge, Change};
use fastrand::Rng;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use peat_gateway_materialized::{Document, SavedDocument};
use sha2::{Digest, Sha256};

use crate::fleet::{Workload, history, variable};
use crate::golden::{self, HEADER_BYTES};

/// How long each reader is fuzzed by default.
const FUZZ_TIME: Duration = Duration::from_millis(400);
/// The number of changes in each original input. Further ones are applied to what is read.
const CHANGES: usize = 12;

/// Returns a copy of the input with some bytes changed, removed, duplicated or inserted.
fn mutated(random: &mut Rng, original: &[u8]) -> Vec<u8> {
    let mut input = original.to_vec();
    for _ in 0..=random.u8(..3) {
        let at = random.usize(..input.len().max(1));
        // Most edits keep the length, because other edits rarely get past the framing.
        match random.u8(..16) {
            0 => input.truncate(at),
            1 => input.insert(at, random.u8(..)),
            _ if input.is_empty() => {}
            2 => drop(input.remove(at)),
            3 => input.extend_from_within(at..),
            4..8 => input[at] = [0, 1, 0x7f, 0x80, 0xff][random.usize(..5)],
            8..12 => input[at] = input[at].wrapping_add_signed(random.i8(-2..=2)),
            _ => input[at] = random.u8(..),
        }
    }
    input
}

/// Passes mutations of `encode`'s result for random histories to `check`, with the whole history.
fn fuzz(name: &str, encode: impl Fn(&[Change]) -> Vec<u8>, check: impl Fn(&[u8], &[Change])) {
    let seed = variable("PEAT_TEST_SEED").unwrap_or_else(|| fastrand::u64(..));
    eprintln!("{name}: PEAT_TEST_SEED={seed}");
    let time = variable("PEAT_TEST_FUZZ_SECONDS").map_or(FUZZ_TIME, Duration::from_secs);
    let mut random = Rng::with_seed(seed);
    let began = Instant::now();
    let mut inputs = 0;
    while inputs == 0 || began.elapsed() < time {
        let changes = history(random.u64(..), Workload::Rich, CHANGES + 3);
        let original = encode(&changes[..CHANGES]);
        for _ in 0..100 {
            check(&mutated(&mut random, &original), &changes);
            inputs += 1;
        }
    }
    eprintln!("{name}: {inputs} inputs");
}

fn state(changes: &[Change]) -> Document {
    Document::load(&[], changes.iter().map(Change::raw_bytes)).expect("the changes are valid")
}

/// Checks that a state that was accepted can be edited, and survives a checkpoint.
fn exercise(mut document: Document, changes: &[Change]) {
    for change in changes {
        drop(document.apply_with_patches(change, usize::MAX));
    }
    let restored = Document::from_checkpoint(&document.to_checkpoint());
    assert_eq!(restored.map(|one| one.to_json()), Ok(document.to_json()));
}

/// Returns a chunk with a valid header.
fn chunk(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut hashed = vec![kind];
    leb128::write::unsigned(&mut hashed, body.len() as u64).expect("a vector can be written");
    hashed.extend(body);
    [&[0x85, 0x6f, 0x4a, 0x83], &Sha256::digest(&hashed)[..4], &hashed].concat()
}

fn chunk_body(chunk: &[u8]) -> Vec<u8> {
    let mut rest = &chunk[9..];
    leb128::read::unsigned(&mut rest).expect("the chunk is valid");
    rest.to_vec()
}

#[test]
fn checkpoint_reader_survives_random_input() {
    let encode = |changes: &[Change]| golden::body(&state(changes).to_checkpoint());
    fuzz("checkpoint", encode, |body, changes| {
        let header = golden::CHECKPOINT[..HEADER_BYTES].to_vec();
        let mut zlib = ZlibEncoder::new(header, Compression::none());
        zlib.write_all(body).unwrap();
        let checkpoint = zlib.finish().unwrap();
        if let Ok(document) = Document::from_checkpoint(&checkpoint) {
            assert_eq!(Document::checkpoint_change_count(&checkpoint), Ok(document.change_count()));
            assert!(Document::from_checkpoint(&checkpoint[..checkpoint.len() - 1]).is_err());
            exercise(document, &changes[CHANGES..]);
        }
    });
}

#[test]
fn saved_document_reader_survives_random_input_and_yields_no_other_changes() {
    let encode = |changes: &[Change]| {
        let mut document = Automerge::new();
        document.apply_changes(changes.to_vec()).unwrap();
        chunk_body(&document.save_nocompress())
    };
    fuzz("saved document", encode, |body, changes| {
        let mut bytes = chunk(0, body);
        if let Ok(saved) = SavedDocument::read(&bytes) {
            if let Ok(document) = saved.state() {
                assert_eq!(document.change_count(), saved.change_count() as u64);
                exercise(document, &changes[CHANGES..]);
            }
            for change in saved.changes().unwrap_or_default() {
                assert!(changes.iter().any(|one| one.hash() == change.hash()));
            }
        }
        bytes[4] ^= 1;
        assert!(SavedDocument::read(&bytes).is_err(), "the checksum is wrong");
    });
}

#[test]
fn applying_survives_random_changes() {
    let encode = |changes: &[Change]| chunk_body(changes[CHANGES - 1].raw_bytes());
    fuzz("change", encode, |body, changes| {
        // Automerge's own parser panics on some input. The observer limits the number of operations.
        let parsed = std::panic::catch_unwind(|| Change::from_bytes(chunk(1, body)));
        if let Ok(Ok(change)) = parsed
            && change.len() < 1000
        {
            exercise(state(&changes[..CHANGES - 1]), &[&[change], &changes[CHANGES..]].concat());
        }
    });
}
