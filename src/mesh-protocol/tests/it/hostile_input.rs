//! Tests decoders against malformed input. Every random test prints its seed; set `PEAT_TEST_SEED` to
//! reproduce one.

use std::time::{Duration, Instant};

use crate::support::vectors::{bytes, list, vector_file};
use bytes::Bytes;
use fastrand::Rng;
use peat_gateway_mesh::batch::{BATCH_ENTRIES_MAX, BatchError, SyncBatch};
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::enrollment::{EnrollmentRequest, EnrollmentResponse};
use peat_gateway_mesh::frame::{
    FRAME_BYTES_MAX, FRAME_STALL_MAX, Frame, FrameError, FrameKind, FrameLimits, read_frame,
};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::handshake::Challenge;
use peat_gateway_mesh::negentropy;
use peat_gateway_mesh::tombstone::{TOMBSTONES_MAX, Tombstone, TombstoneError};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;

/// How long each decoder is fuzzed.
const FUZZ_TIME: Duration = Duration::from_secs(2);

/// Returns random bytes, or one of the seeds with some bytes changed, removed, duplicated or inserted.
fn random_input(random: &mut Rng, seeds: &[Vec<u8>]) -> Vec<u8> {
    if seeds.is_empty() || random.u8(..8) == 0 {
        let length = random.usize(..200);
        return (0..length).map(|_| random.u8(..)).collect();
    }
    let mut input = seeds[random.usize(..seeds.len())].clone();
    for _ in 0..=random.u8(..4) {
        let at = random.usize(..input.len().max(1));
        match random.u8(..6) {
            0 => input.truncate(at),
            1 => input.insert(at, random.u8(..)),
            2 if !input.is_empty() => drop(input.remove(at)),
            3 => input.extend_from_within(at..),
            // Boundary values hit the length fields, on which decoders rely.
            4 if !input.is_empty() => input[at] = [0, 1, 0x7f, 0x80, 0xff][random.usize(..5)],
            _ if !input.is_empty() => input[at] = random.u8(..),
            _ => {}
        }
    }
    input
}

/// Gives a decoder hostile input for a while; accepted input must survive `check`.
fn fuzz(name: &str, seeds: Vec<Vec<u8>>, mut check: impl FnMut(&[u8])) {
    let configured = std::env::var("PEAT_TEST_SEED").ok().and_then(|seed| seed.parse().ok());
    let seed = configured.unwrap_or_else(|| fastrand::u64(..));
    eprintln!("{name}: PEAT_TEST_SEED={seed}");
    let mut random = Rng::with_seed(seed);
    let deadline = Instant::now() + FUZZ_TIME;
    let mut inputs = 0_u64;
    while Instant::now() < deadline {
        for _ in 0..100 {
            check(&random_input(&mut random, &seeds));
            inputs += 1;
        }
    }
    eprintln!("{name}: {inputs} inputs");
}

fn recorded(file: &Value, group: &str, field: &str) -> Vec<Vec<u8>> {
    list(file, group)
        .iter()
        .filter(|case| case.get(field).is_some())
        .map(|case| bytes(case, field))
        .collect()
}

fn recorded_frames() -> Vec<Vec<u8>> {
    let file = vector_file("sync");
    let mut frames = recorded(&file, "delta_exchange", "frame");
    frames.extend(recorded(&file, "tombstones", "frame_0x04"));
    frames.extend(recorded(&file["negentropy"], "messages", "frame"));
    frames.push(bytes(&file["sync_batch"], "frame_0x07"));
    frames.push(bytes(&file["tombstone_batch"], "frame_0x05"));
    frames.push(bytes(&file["state_snapshot"], "frame"));
    frames
}

#[test]
fn genesis_survives_hostile_input() {
    fuzz("genesis", recorded(&vector_file("genesis"), "cases", "encoded"), |input| {
        if let Ok(genesis) = Genesis::decode(input) {
            assert!(input.starts_with(&genesis.encode()));
        }
    });
}

#[test]
fn credentials_survive_hostile_input() {
    let seeds = recorded(&vector_file("genesis"), "cases", "credentials_encoded");
    fuzz("credentials", seeds, |input| {
        if let Ok(credentials) = Credentials::decode(input) {
            assert!(input.starts_with(&credentials.encode()));
        }
    });
}

#[test]
fn certificates_survive_hostile_input() {
    let seeds = recorded(&vector_file("certificates"), "cases", "encoded");
    fuzz("certificate", seeds, |input| {
        if let Ok(certificate) = MeshCertificate::decode(input) {
            assert!(input.starts_with(&certificate.encode()));
        }
    });
}

#[test]
fn enrollment_messages_survive_hostile_input() {
    let file = vector_file("enrollment");
    fuzz("enrollment request", recorded(&file, "requests", "encoded"), |input| {
        if let Ok(request) = EnrollmentRequest::decode(input) {
            assert!(input.starts_with(&request.encode()));
        }
    });
    fuzz("enrollment response", recorded(&file, "responses", "encoded"), |input| {
        if let Ok(response) = EnrollmentResponse::decode(input) {
            assert_eq!(EnrollmentResponse::decode(&response.encode()), Ok(response));
        }
    });
}

#[test]
fn challenges_survive_hostile_input() {
    let seeds = recorded(&vector_file("formation_auth"), "cases", "challenge_bytes");
    fuzz("challenge", seeds, |input| {
        if let Ok(challenge) = Challenge::decode(input) {
            assert_eq!(challenge.encode(), input);
        }
    });
}

#[test]
fn frames_survive_hostile_input_and_the_stream_reader_agrees() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    fuzz("frame", recorded_frames(), |input| {
        let decoded = Frame::decode(&Bytes::copy_from_slice(input));
        if let Ok(frame) = &decoded {
            assert_eq!(frame.encode().unwrap(), input);
        }
        let streamed = runtime.block_on(async {
            let mut stream = input;
            let mut frames = Vec::new();
            while let Some(frame) = read_frame(&mut stream, &FrameLimits::default()).await? {
                frames.push(frame);
            }
            Ok::<_, FrameError>(frames)
        });
        match (decoded, streamed) {
            (Ok(frame), streamed) => assert_eq!(streamed.unwrap(), [frame]),
            // Several frames, or none, are a valid stream but not one frame.
            (Err(_), Ok(frames)) => assert_ne!(frames.len(), 1),
            (Err(_), Err(_)) => {}
        }
    });
}

#[test]
fn batches_survive_hostile_input() {
    let seeds = vec![bytes(&vector_file("sync")["sync_batch"], "payload")];
    fuzz("sync batch", seeds, |input| {
        if let Ok(batch) = SyncBatch::decode(&Bytes::copy_from_slice(input)) {
            assert_eq!(batch.encode().unwrap(), input);
        }
    });
}

#[test]
fn tombstones_survive_hostile_input() {
    let seeds = recorded(&vector_file("sync"), "tombstones", "payload");
    fuzz("tombstone", seeds, |input| {
        if let Ok(tombstone) = Tombstone::decode(input) {
            assert!(input.starts_with(&tombstone.encode().unwrap()));
        }
    });
    let seeds = vec![bytes(&vector_file("sync")["tombstone_batch"], "payload")];
    fuzz("tombstone batch", seeds, |input| {
        if let Ok(tombstones) = Tombstone::decode_batch(input) {
            assert!(tombstones.len() <= input.len());
        }
    });
}

#[test]
fn negentropy_survives_hostile_input() {
    let seeds = recorded(&vector_file("sync")["negentropy"], "messages", "payload");
    fuzz("negentropy", seeds, |input| {
        if let Ok(ranges) = negentropy::decode(input) {
            assert_eq!(negentropy::decode(&negentropy::encode(&ranges)), Ok(ranges));
        }
        if let Ok(ids) = negentropy::listed_ids(input) {
            assert!(ids.len() <= input.len() / 32);
        }
    });
}

async fn read(mut input: &[u8], limits: &FrameLimits) -> Result<Option<Frame>, FrameError> {
    read_frame(&mut input, limits).await
}

#[tokio::test]
async fn truncated_frames_are_rejected_at_every_length() {
    for encoded in recorded_frames() {
        for end in 1..encoded.len() {
            let error = read(&encoded[..end], &FrameLimits::default()).await.unwrap_err();
            assert!(matches!(error, FrameError::Truncated { .. }), "{end}: {error}");
            let error = Frame::decode(&Bytes::copy_from_slice(&encoded[..end])).unwrap_err();
            assert!(matches!(error, FrameError::Truncated { .. }), "{end}: {error}");
        }
        assert!(read(&[], &FrameLimits::default()).await.unwrap().is_none());
    }
}

#[tokio::test]
async fn oversize_frames_are_rejected_at_their_header() {
    let announced = u32::try_from(FRAME_BYTES_MAX).unwrap() + 1;
    let header = [&[0, 1, b'k', 0][..], &announced.to_be_bytes()].concat();
    // The payload never comes: a reader that waited for it would report a truncation.
    let error = read(&header, &FrameLimits::default()).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "invalid DeltaSync frame: payload of 67108865 bytes exceeds the limit of 67108864"
    );
    let limits = FrameLimits { payload_bytes_max: 3, ..FrameLimits::default() };
    let frame = Frame {
        key: "docs:1".to_owned(),
        kind: FrameKind::DeltaSync,
        payload: Bytes::from_static(b"four"),
    };
    let error = read(&frame.encode().unwrap(), &limits).await.unwrap_err();
    assert!(matches!(error, FrameError::PayloadTooLong { bytes: 4, max: 3, .. }), "{error}");
}

#[test]
fn frames_over_the_wire_limits_are_not_encoded() {
    let frame =
        Frame { key: "k".repeat(65_536), kind: FrameKind::DeltaSync, payload: Bytes::new() };
    assert!(matches!(frame.encode(), Err(FrameError::KeyTooLong { bytes: 65_536 })));
    let payload = Bytes::from(vec![0; FRAME_BYTES_MAX + 1]);
    let frame = Frame { key: "k".to_owned(), kind: FrameKind::StateSnapshot, payload };
    assert!(matches!(frame.encode(), Err(FrameError::PayloadTooLong { .. })));
}

#[tokio::test]
async fn unknown_kinds_non_utf8_keys_and_trailing_bytes_are_rejected() {
    for kind in [0x03, 0x0b, 0xff] {
        let error = read(&[0, 0, kind, 0, 0, 0, 0], &FrameLimits::default()).await.unwrap_err();
        assert!(matches!(error, FrameError::UnknownKind { byte } if byte == kind), "{error}");
    }
    let input = [0, 1, 0xff, 0, 0, 0, 0, 0];
    let error = read(&input, &FrameLimits::default()).await.unwrap_err();
    assert!(matches!(error, FrameError::KeyNotUtf8), "{error}");
    let error = Frame::decode(&Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0, 9])).unwrap_err();
    assert!(matches!(error, FrameError::Trailing { bytes: 1 }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn frame_may_pause_but_not_stall_and_a_stream_may_idle_between_frames() {
    let (mut peer, mut ours) = tokio::io::duplex(1024);
    let frame = recorded_frames().remove(0);
    let script = async move {
        tokio::time::sleep(FRAME_STALL_MAX * 10).await;
        for half in frame.chunks(frame.len().div_ceil(3)) {
            peer.write_all(half).await.unwrap();
            tokio::time::sleep(FRAME_STALL_MAX - Duration::from_secs(1)).await;
        }
        peer.write_all(&frame[..5]).await.unwrap();
        tokio::time::sleep(FRAME_STALL_MAX * 2).await;
    };
    let reading = async {
        let limits = FrameLimits::default();
        let first = read_frame(&mut ours, &limits).await.unwrap();
        (first.is_some(), read_frame(&mut ours, &limits).await.unwrap_err())
    };
    let ((first_arrived, error), ()) = tokio::join!(reading, script);
    assert!(first_arrived);
    assert!(matches!(error, FrameError::Stalled { .. }), "{error}");
}

#[test]
fn counts_over_the_limit_are_rejected_without_reading_further() {
    let count = u32::try_from(BATCH_ENTRIES_MAX).unwrap() + 1;
    let batch = [&[0; 17][..], &count.to_be_bytes()].concat();
    let error = SyncBatch::decode(&batch.into()).unwrap_err();
    assert!(matches!(error, BatchError::TooManyEntries { .. }), "{error}");
    let count = u32::try_from(TOMBSTONES_MAX).unwrap() + 1;
    let error = Tombstone::decode_batch(&count.to_be_bytes()).unwrap_err();
    assert_eq!(error, TombstoneError::TooMany { count: TOMBSTONES_MAX + 1 });
    // The count is within the limit but no data follows, so decoding fails at the first entry.
    let error = Tombstone::decode_batch(&1000_u32.to_be_bytes()).unwrap_err();
    assert_eq!(error, TombstoneError::Truncated { field: "length" });
}
