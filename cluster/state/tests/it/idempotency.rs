//! Retries: the same key returns the same result and takes effect once.

use peat_gateway_state::command::{Idempotency, RaiseVersion};
use peat_gateway_state::query;
use peat_gateway_state::rejection::{Message, StoredRejection};
use peat_gateway_state::space::Space;
use peat_gateway_state::{Applied, Command, Envelope, Outcome, Rejection, RejectionKind, codec};

use crate::support::Cluster;
use crate::support::make;

fn send(
    cluster: &mut Cluster,
    principal: &str,
    key: &str,
    body: &str,
    command: Command,
) -> Applied {
    let idempotency = Idempotency { key: key.into(), request_digest: make::hash(body) };
    let envelope =
        Envelope::new(make::actor(principal), command).with_idempotency(Some(idempotency));
    cluster.send_envelope(&envelope)
}

fn code(applied: &Applied) -> &str {
    match &applied.outcome {
        Outcome::Rejected(rejection) => &rejection.code,
        _ => "done",
    }
}

#[test]
fn retry_gets_the_first_result_and_index_and_writes_no_second_entry() {
    let mut cluster = Cluster::new();
    let create = || make::create_organization("acme");
    let first = send(&mut cluster, "admin", "k", "body", create());
    cluster.done(make::rename_organization("acme", "Changed since"));
    let before = cluster.rows.clone();

    let again = send(&mut cluster, "admin", "k", "body", create());
    assert_eq!((again.outcome, again.index), (first.outcome, first.index));
    assert!(!again.effects.configuration);
    assert_eq!(cluster.rows, before);
}

#[test]
fn rejection_is_stored_too() {
    let mut cluster = Cluster::new();
    let rename = || make::rename_organization("acme", "x");
    let first = send(&mut cluster, "admin", "k", "body", rename());
    cluster.done(make::create_organization("acme"));
    let again = send(&mut cluster, "admin", "k", "body", rename());
    assert_eq!((code(&again), again.index), ("not_found", first.index));
}

const FROZEN_TEXT: &str = "the organization 'acme' exists already";
const CURRENT_TEXT: &str = "organization 'acme' already exists";

/// Sends a request that is rejected in a cluster that already has the organization `acme`.
fn create_acme(cluster: &mut Cluster, key: &str) -> Applied {
    send(cluster, "admin", key, "body", make::create_organization("acme"))
}

fn already_exists(detail: &str) -> Outcome {
    Rejection::new(RejectionKind::Conflict, "already_exists", detail).into()
}

fn stored_outcome(cluster: &Cluster, key: &str) -> Vec<u8> {
    let record = query::idempotency_record(&cluster.rows, "admin", key);
    record.expect("the rows are readable").expect("the result is stored").outcome
}

#[test]
fn cluster_before_version_8_stores_the_frozen_text() {
    for version in 4..=7 {
        let mut cluster = Cluster::with_acme_at(version);
        create_acme(&mut cluster, "k");
        assert_eq!(stored_outcome(&cluster, "k"), codec::encode(&already_exists(FROZEN_TEXT)));
    }
}

#[test]
fn version_8_stores_the_message_and_no_text() {
    let mut cluster = Cluster::with_acme_at(8);
    assert_eq!(create_acme(&mut cluster, "k").outcome, already_exists(CURRENT_TEXT));
    let stored = stored_outcome(&cluster, "k");
    let rejection = StoredRejection::from(Message::OrganizationExists { org: make::org("acme") });
    // The prefix is the variant `Outcome::Rejected` with one field.
    assert_eq!(stored, [vec![0x82, 6, 0x81], codec::encode(&rejection)].concat());
    assert!(!stored.contains(&b' '), "{stored:?}");
    assert_eq!(codec::decode_exact::<Outcome>(&stored).unwrap(), already_exists(""));
}

#[test]
fn retry_gets_the_same_rejection_as_the_first_attempt() {
    for (version, text) in [(7, FROZEN_TEXT), (8, CURRENT_TEXT)] {
        let mut cluster = Cluster::with_acme_at(version);
        let first = create_acme(&mut cluster, "k");
        assert_eq!(first.outcome, already_exists(text));
        cluster.done(make::delete_organization("acme"));
        assert_eq!(create_acme(&mut cluster, "k"), first);
    }
}

#[test]
fn rejection_stored_under_version_7_is_replayed_after_the_upgrade() {
    let mut cluster = Cluster::with_acme_at(7);
    let first = create_acme(&mut cluster, "old");
    cluster.done(Command::RaiseVersion(RaiseVersion { fence: cluster.fence(), version: 8 }));
    assert_eq!(create_acme(&mut cluster, "old"), first);
    assert_eq!(stored_outcome(&cluster, "old"), codec::encode(&already_exists(FROZEN_TEXT)));
    assert_eq!(create_acme(&mut cluster, "new").outcome, already_exists(CURRENT_TEXT));
}

#[test]
fn a_key_belongs_to_one_request_and_one_principal() {
    let mut cluster = Cluster::new();
    send(&mut cluster, "admin", "k", "one", make::create_organization("acme"));
    let other = send(&mut cluster, "admin", "k", "two", make::create_organization("beta"));
    assert_eq!(code(&other), "idempotency_key_reused");
    let again = send(&mut cluster, "admin", "k", "one", make::create_organization("acme"));
    assert_eq!(code(&again), "done");
    let foreign = send(&mut cluster, "loopback", "k", "two", make::create_organization("beta"));
    assert_eq!(code(&foreign), "done");
}

#[test]
fn unavailable_rejection_is_not_stored() {
    let mut cluster = Cluster::empty();
    let create = || make::create_organization("acme");
    assert_eq!(code(&send(&mut cluster, "admin", "k", "b", create())), "not_initialized");
    cluster.initialize();
    assert_eq!(code(&send(&mut cluster, "admin", "k", "b", create())), "done");
}

#[test]
fn empty_or_long_key_is_rejected() {
    let mut cluster = Cluster::new();
    for key in [String::new(), "k".repeat(256)] {
        let applied = send(&mut cluster, "admin", &key, "b", make::create_organization("acme"));
        assert_eq!(code(&applied), "invalid_idempotency_key");
    }
    let longest = "k".repeat(255);
    let applied = send(&mut cluster, "admin", &longest, "b", make::create_organization("acme"));
    assert_eq!(code(&applied), "done");
    assert_eq!(cluster.rows.of(Space::Idempotency).len(), 1);
}

#[test]
fn result_is_retained_for_exactly_the_configured_time() {
    let mut cluster = Cluster::new();
    let start = cluster.now;
    let rename = |name| make::rename_organization("ghost", name);
    let first = send(&mut cluster, "admin", "k", "b", rename("x"));
    cluster.now = start + 60_000;
    assert_eq!(send(&mut cluster, "admin", "k", "b", rename("x")).index, first.index);
    cluster.now = start + 60_001;
    let later = send(&mut cluster, "admin", "k", "b", rename("x"));
    assert_ne!(later.index, first.index);
}

#[test]
fn one_entry_purges_a_bounded_number_and_the_backlog_drains() {
    let mut cluster = Cluster::new();
    for number in 0..50 {
        let key = format!("k{number}");
        send(&mut cluster, "admin", &key, "b", make::rename_organization("ghost", "x"));
        cluster.now += number % 3;
    }
    let left = |cluster: &Cluster| {
        let records = cluster.rows.of(Space::Idempotency).len();
        assert_eq!(records, cluster.rows.of(Space::IdempotencyExpiry).len());
        records
    };
    assert_eq!(left(&cluster), 50);
    cluster.now += 100_000;
    for expected in [34, 18, 2, 0, 0] {
        // Leader-only commands also purge expired records.
        cluster.claim();
        assert_eq!(left(&cluster), expected);
    }
    assert_eq!(query::clock(&cluster.rows).unwrap().forgotten_before, cluster.now);
}

#[test]
fn expired_result_is_ignored_even_before_it_is_purged() {
    let mut cluster = Cluster::new();
    for number in 0..20 {
        let key = format!("k{number:02}");
        send(&mut cluster, "admin", &key, "b", make::rename_organization("ghost", "x"));
    }
    cluster.now += 100_000;
    // This entry purges only 16 of the 20 expired records, so the last one is still stored.
    let applied = send(&mut cluster, "admin", "k19", "other", make::create_organization("acme"));
    assert_eq!(code(&applied), "done");
    cluster.now += 1;
    cluster.claim();
    assert_eq!(cluster.rows.of(Space::Idempotency).len(), 1);
    assert_eq!(cluster.rows.of(Space::IdempotencyExpiry).len(), 1);
}

#[test]
fn clock_is_monotonic() {
    let mut cluster = Cluster::new();
    let start = cluster.now;
    cluster.now = 5;
    let applied = cluster.done(make::create_organization("acme"));
    let Outcome::Organization(organization) = applied.outcome else { panic!("{applied:?}") };
    assert_eq!(organization.created_at, start);
    assert_eq!(query::clock(&cluster.rows).unwrap().now, start);
}
