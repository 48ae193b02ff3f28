//! Builds that share a cluster must agree on every key, and on the rows that each entry removes. The digests are those
//! of an earlier build: never update one without a version gate.

use peat_gateway_state::apply::transit;
use peat_gateway_state::command::{ChangeAccess, PutProvider};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::space::SEALED;
use peat_gateway_state::{Command, ReadError, codec};

use super::samples::{self, Sample};
use crate::deletion_steps::{is_deleting, populated, step};
use crate::relocation::stop;
use crate::support::Cluster;
use crate::support::make::{self, org};

/// The kinds that the deletions or the export read, so that a placeholder won't do.
const DECODED: &str = "cluster organization organization_counters organization_name formation formation_token \
    mesh_id mesh_slot sink sink_coverage sink_decoding provider role_binding grantee_role api_token session approval \
    admission_rule document audit audit_head idempotency idempotency_expiry move pending_deletions clock_jump \
    restore_state two_person_rule";

/// The kinds that the earlier build didn't have.
const ADDED_SINCE: &[&str] = &[
    "clock_gaps",
    "security_settings",
    "deleted_content",
    "missed_deletion",
    "keys_before_fips",
    "access_decision",
    "listed_device",
];

fn samples(org_id: &str, name: &str) -> Vec<Sample> {
    let mut all = samples::samples(org_id, name);
    all.retain(|sample| !ADDED_SINCE.contains(&sample.name));
    all
}

fn provider() -> ScopedId {
    ScopedId { org: Some(org("acme")), id: "alpha".to_owned() }
}

/// Returns a cluster in which `acme` has a formation, a sink and a provider `alpha`.
fn prepared(version: u16) -> Cluster {
    let mut cluster = populated(version);
    cluster.done(make::create_sink("acme", "alpha"));
    cluster.done(Command::ChangeAccess(Box::new(ChangeAccess::PutProvider(PutProvider {
        name: provider(),
        replaces_revision: None,
        enabled: true,
        settings: "{}".to_owned(),
        secret: None,
        ends_sessions: false,
    }))));
    cluster
}

/// Gives the owners named `alpha`, and their neighbors in the key order, a row of nearly every kind.
fn fill(cluster: &mut Cluster) {
    let all = [samples("acme", "alpha"), samples("acme", "alpha2"), samples("acme2", "alpha")];
    for Sample { name, space, key } in all.into_iter().flatten() {
        if DECODED.split_whitespace().any(|decoded| decoded == name) {
            continue;
        }
        let value = if SEALED.contains(&space) {
            codec::encode(&make::sealed(1))
        } else {
            codec::encode(&7_u64)
        };
        cluster.rows.entry((space, key)).or_insert(value);
    }
    cluster.hash = cluster.rows.hash();
}

/// Returns a line with the state hash after each entry of each deletion.
fn deletions(version: u16) -> Vec<String> {
    let mut start = prepared(version);
    fill(&mut start);
    let of_provider = ChangeAccess::DeleteProvider { name: provider(), expected_revision: None };
    let mut lines = Vec::new();
    for (owner, command) in [
        ("sink", make::delete_sink("acme", "alpha")),
        ("provider", Command::ChangeAccess(Box::new(of_provider))),
        ("formation", make::delete_formation("acme", "alpha")),
        ("organization", make::delete_organization("acme")),
    ] {
        let mut cluster = start.clone();
        let mut next = Some(command);
        while let Some(command) = next {
            cluster.done(command);
            lines.push(format!("v{version} {owner} {}", cluster.hash.digest()));
            next = is_deleting(&cluster).then(|| step(&cluster));
        }
    }
    lines
}

/// Returns a line with a digest of the keys that a move carries, in their order.
fn export() -> String {
    let mut cluster = prepared(10);
    stop(&mut cluster);
    fill(&mut cluster);
    let mut bytes = Vec::new();
    transit::each_row::<ReadError>(&cluster.rows, &org("acme"), &mut |space, key, _| {
        bytes.push(space.byte());
        bytes.extend(key);
        Ok(())
    })
    .expect("rows in memory are read");
    format!("export {}", make::sha256(&bytes))
}

fn keys() -> String {
    let bytes = Vec::from_iter(samples("acme", "alpha").into_iter().flat_map(|sample| sample.key));
    format!("keys {}", make::sha256(&bytes))
}

#[test]
fn keys_exports_and_each_step_of_a_deletion_are_those_of_earlier_builds() {
    let found = [vec![keys(), export()], deletions(9), deletions(10)].concat().join("\n");
    assert!(found == include_str!("../../golden/rows.txt").trim(), "this build has:\n{found}");
}
