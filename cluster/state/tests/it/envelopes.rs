//! No input makes `apply` panic. An unknown envelope stops the node and changes no row.

use std::time::{Duration, Instant};

use fastrand::Rng;
use peat_gateway_state::apply::ApplyError;
use peat_gateway_state::{Command, Envelope, VERSION, codec};

use crate::samples;
use crate::support::Cluster;
use crate::support::make;

/// How long each random test may run.
const TIME_MAX: Duration = Duration::from_secs(2);
/// Number of envelopes applied before starting over with a fresh state.
const ENTRIES_PER_STATE: usize = 200;

#[expect(clippy::disallowed_methods, reason = "the test's own bound, not the state machine's")]
fn now() -> Instant {
    Instant::now()
}

/// Returns a generator with a fresh seed, and prints the seed for the output of a failed test.
#[expect(clippy::print_stdout, reason = "the seed must be in a failing test's output")]
fn seeded_rng(test: &str) -> Rng {
    let seed = fastrand::u64(..);
    println!("{test}: seed {seed:#x}");
    Rng::with_seed(seed)
}

#[test]
fn random_bytes_never_panic() {
    let mut rng = seeded_rng("random_bytes_never_panic");
    let end = now() + TIME_MAX;
    while now() < end {
        let mut cluster = Cluster::with_acme();
        for _ in 0..ENTRIES_PER_STATE {
            let length = rng.usize(..64);
            let bytes = (0..length).map(|_| rng.u8(..)).collect();
            let _understood = cluster.apply_bytes(bytes);
        }
    }
}

#[test]
fn mutated_envelopes_never_panic_and_keep_the_state_hash_correct() {
    let mut rng = seeded_rng("mutated_envelopes_never_panic");
    let end = now() + TIME_MAX;
    let mut decided = 0;
    while now() < end {
        let mut cluster = Cluster::with_acme();
        let commands = samples::commands(cluster.fence());
        for _ in 0..ENTRIES_PER_STATE {
            let (_, command) = &commands[rng.usize(..commands.len())];
            let mut bytes = codec::encode(&Envelope::new(make::actor("admin"), command.clone()));
            for _ in 0..rng.usize(..4) {
                let offset = rng.usize(..bytes.len());
                match rng.usize(..4) {
                    0 => bytes[offset] = rng.u8(..),
                    1 => bytes[offset] ^= 1 << rng.usize(..8),
                    2 => bytes.truncate(offset),
                    _ => bytes.insert(offset, rng.u8(..)),
                }
                if bytes.is_empty() {
                    break;
                }
            }
            decided += usize::from(cluster.apply_bytes(bytes).is_ok());
        }
        assert_eq!(cluster.hash.digest(), cluster.rows.hash().digest());
    }
    assert!(decided > 0, "every envelope was invalid, so the test proves nothing");
}

#[test]
fn an_unknown_command_or_newer_version_stops_the_node() {
    let mut cluster = Cluster::with_acme();
    let before = cluster.rows.clone();
    let command = || make::rename_organization("acme", "x");
    let newer = Envelope { version: VERSION + 1, ..Envelope::new(make::actor("admin"), command()) };
    let mut trailing = codec::encode(&Envelope::new(make::actor("admin"), command()));
    trailing.push(0);
    // The command's number (2) is the fourth field's first item.
    let mut unknown = codec::encode(&Envelope::new(make::actor("admin"), command()));
    let payload = codec::encode::<Command>(&command());
    let offset = unknown.len() - payload.len() + 1;
    assert_eq!(unknown[offset], 2);
    unknown.splice(offset..=offset, [0x18, 200]);
    for bytes in [codec::encode(&newer), trailing, unknown, Vec::new()] {
        let index = cluster.next_index();
        let error = cluster.apply_bytes(bytes).unwrap_err();
        assert!(matches!(error, ApplyError::Unknown { index: at, .. } if at == index), "{error}");
    }
    assert_eq!(cluster.rows, before);
}

#[test]
fn fields_that_a_newer_build_appends_are_skipped() {
    // An organization's quotas with a seventh field: an array of 7 instead of 6.
    let quotas = peat_gateway_state::record::OrganizationQuotas::default();
    let mut bytes = codec::encode(&quotas);
    assert_eq!(bytes[0], 0x86);
    bytes[0] = 0x87;
    bytes.extend_from_slice(&[0x82, 0x01, 0x61, b'x']);
    assert_eq!(codec::decode_exact(&bytes).ok(), Some(quotas));
}
