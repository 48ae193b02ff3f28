//! Rewrapping under a new key loses nothing, overwrites nothing, and terminates (INV-7).

use peat_gateway_state::command::*;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query;
use peat_gateway_state::record::*;
use peat_gateway_state::space::SEALED;
use peat_gateway_state::{Command, Outcome, Space, keys};

use crate::support::Cluster;
use crate::support::make::{self, app, org};

const KEY: &str = "local:0011223344556677";

fn begun(cluster: &mut Cluster) -> KeyRewrap {
    match cluster.send(make::begin_rewrap(KEY)).outcome {
        Outcome::Rewrap(rewrap) => rewrap,
        other => panic!("{other:?}"),
    }
}

fn stored(cluster: &Cluster) -> KeyRewrap {
    query::key_rewrap(&cluster.rows).expect("rows are read").expect("a rewrap exists")
}

fn genesis(cluster: &Cluster) -> SealedSecret {
    let genesis = query::genesis(&cluster.rows, &org("acme"), &app("alpha"));
    genesis.expect("rows are read").expect("the genesis exists")
}

#[test]
fn every_space_that_holds_encrypted_secrets_is_listed_for_rewrap() {
    let source = include_str!("../../src/space.rs");
    let lines: Vec<&str> = source.lines().map(str::trim).collect();
    let holders: Vec<&str> = (0..lines.len())
        .filter(|at| lines[*at].contains("value: [`crate::record::SealedSecret`]"))
        .map(|at| lines[at..].iter().find(|line| !line.starts_with("///")).unwrap())
        .map(|space| space.split(' ').next().unwrap())
        .collect();
    let listed: Vec<String> = SEALED.iter().map(|space| format!("{space:?}")).collect();
    assert_eq!(holders, listed);
    assert!(SEALED.is_sorted(), "a pass scans them in key order");
}

#[test]
fn envelope_is_replaced_only_if_unchanged_since_it_was_read() {
    let mut cluster = Cluster::with_acme();
    let rewrap = begun(&mut cluster);
    assert_eq!(query::settings(&cluster.rows).unwrap().unwrap().key_check, vec![4; 4]);
    let before = genesis(&cluster);
    let step = |cluster: &Cluster, before: &SealedSecret, envelope: &[u8]| {
        Command::RewrapSecrets(RewrapSecrets {
            rows: vec![make::rewrapped("acme", "alpha", before, envelope)],
            after: vec![Space::Genesis.byte(), 1],
            ..make::rewrap_step(cluster.fence(), rewrap.index)
        })
    };
    cluster.done(step(&cluster, &before, b"new"));
    assert_eq!(genesis(&cluster), SealedSecret { envelope: b"new".to_vec(), ..make::sealed(1) });
    // A repeated step, or a step based on an outdated read, changes nothing.
    cluster.done(step(&cluster, &before, b"late"));
    assert_eq!(genesis(&cluster).envelope, b"new");
    // The genesis of a formation that was deleted in the meantime is not re-created.
    cluster.done(make::delete_formation("acme", "alpha"));
    cluster.done(step(&cluster, &before, b"late"));
    assert!(cluster.rows.of(Space::Genesis).is_empty());
    let now = stored(&cluster);
    assert_eq!((now.rewrapped, now.found, now.looked_at, now.pass), (1, 3, 3, 1));
}

#[test]
fn rewrap_finishes_only_after_an_empty_pass_that_started_after_all_late_writes() {
    let mut cluster = Cluster::with_acme();
    let rewrap = begun(&mut cluster);
    let empty = |cluster: &Cluster| {
        Command::RewrapSecrets(make::rewrap_step(cluster.fence(), rewrap.index))
    };
    cluster.done(empty(&cluster));
    assert_eq!((stored(&cluster).pass, stored(&cluster).finished_at), (2, None), "too early");
    cluster.now += REWRAP_LATE_WRITES_MS + 1_000;
    cluster.done(empty(&cluster));
    assert_eq!((stored(&cluster).pass, stored(&cluster).finished_at), (3, None), "began too early");
    let found = RewrapSecrets {
        rows: vec![make::rewrapped("acme", "alpha", &genesis(&cluster), b"new")],
        ..make::rewrap_step(cluster.fence(), rewrap.index)
    };
    cluster.done(Command::RewrapSecrets(found));
    assert_eq!((stored(&cluster).pass, stored(&cluster).finished_at), (4, None), "found one");
    cluster.done(empty(&cluster));
    assert!(stored(&cluster).finished_at.is_some());
    let entries = query::audit_entries(&cluster.rows, None, None, usize::MAX).unwrap();
    let last = entries.iter().max_by_key(|entry| entry.number).unwrap();
    assert_eq!(last.action, AuditAction::FinishRewrap);
    assert_eq!(last.target, format!("key/{KEY}"));
    let Outcome::Rejected(rejection) = cluster.send(empty(&cluster)).outcome else { panic!() };
    assert_eq!(rejection.code, code::STALE_REWRAP);
}

#[test]
fn step_of_a_superseded_rewrap_is_rejected() {
    let mut cluster = Cluster::with_acme();
    let first = begun(&mut cluster);
    let second = begun(&mut cluster);
    let before = cluster.rows.clone();
    let late = RewrapSecrets {
        rows: vec![make::rewrapped("acme", "alpha", &genesis(&cluster), b"old key")],
        ..make::rewrap_step(cluster.fence(), first.index)
    };
    let Outcome::Rejected(rejection) = cluster.send(Command::RewrapSecrets(late)).outcome else {
        panic!()
    };
    assert_eq!(rejection.code, code::STALE_REWRAP);
    assert_eq!(cluster.rows.of(Space::Genesis), before.of(Space::Genesis));
    assert_eq!(stored(&cluster), second);
}

#[test]
fn only_encrypted_secrets_can_be_replaced() {
    let mut cluster = Cluster::with_acme();
    let rewrap = begun(&mut cluster);
    let mut row = make::rewrapped("acme", "alpha", &genesis(&cluster), b"new");
    row.space = Space::Formation.byte();
    let step =
        RewrapSecrets { rows: vec![row], ..make::rewrap_step(cluster.fence(), rewrap.index) };
    assert!(matches!(
        cluster.send(Command::RewrapSecrets(step)).outcome,
        Outcome::Rejected(rejection) if rejection.code == code::INVALID_SETTINGS
    ));
}

#[test]
fn pass_visits_every_encrypted_secret_once_and_resumes_from_any_position() {
    let mut cluster = Cluster::with_acme();
    cluster.done(make::create_formation("acme", "beta", "00000002"));
    let new = CreateSink { credentials: Some(make::sealed(1)), ..make::new_sink("acme", "S2") };
    cluster.done(Command::CreateSink(new));
    let mut seen = Vec::new();
    let mut after = Vec::new();
    loop {
        let mut next = None;
        query::scan_sealed(&cluster.rows, &after, &mut |row| {
            next = Some(row);
            false
        })
        .unwrap();
        let Some(row) = next else { break };
        after = row.position();
        let (org, record) = keys::sealed_record(&row.key).unwrap();
        seen.push((row.space, org, record));
    }
    let expected =
        [(Space::Genesis, "alpha"), (Space::Genesis, "beta"), (Space::SinkCredentials, "S2")];
    let expected: Vec<_> =
        expected.map(|(space, id)| (space, "acme".to_owned(), id.to_owned())).into();
    assert_eq!(seen, expected);
}

#[test]
fn keys_of_a_removed_node_are_deleted() {
    let mut cluster = Cluster::with_acme();
    let report = ReportKeys { node: NodeId(9), keys: vec![KEY.into()] };
    cluster.done(Command::ReportKeys(report));
    assert_eq!(query::node_keys(&cluster.rows).unwrap()[0].keys, [KEY]);
    let removal = make::record_membership(cluster.fence(), make::removal(9));
    cluster.done(Command::RecordMembership(removal));
    assert!(query::node_keys(&cluster.rows).unwrap().is_empty());
}
