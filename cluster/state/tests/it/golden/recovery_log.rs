//! Golden bytes of erasure records, the recovery log and a formation's uptime.

use peat_gateway_state::codec;
use peat_gateway_state::command::*;
use peat_gateway_state::record::*;

use super::{Samples, enrollment};
use crate::support::enroll::{key, node};
use crate::support::make::{app, doc, hash, org, sealed};

pub(super) fn add(samples: &mut Samples, fence: Fence) {
    let formation = || (org("acme"), app("alpha"));
    let last_version = || Some(("v".to_owned(), "7".to_owned()));
    let versions = vec![vec![hash("a")], vec![hash("b"), hash("c")]];
    let erased = ErasedDocument {
        erased_at: 1,
        index: 2,
        versions,
        last_version: last_version(),
        is_accepted: true,
        trace: None,
    };
    samples.add("full", &erased);
    let trace = ErasureTrace {
        at: 1,
        sequence: 2,
        document_sequence: Some(3),
        last_event: Some(4),
        sole_event_since: Some(5),
    };
    samples.add("full", &trace);
    samples.add("trace", &ErasedDocument { trace: Some(trace), ..erased.clone() });
    let terms = ErasureTerms { allows_unknown: true, last_version: last_version() };
    samples.add("full", &terms);
    let mut erase = ChangeDocument::new(formation(), doc("notes:1"), DocumentAction::Erase);
    erase.terms = Some(terms);
    samples.add("terms", &erase);
    let mut trim = TrimPastVersions::new(fence, formation(), vec![doc("notes:1")]);
    trim.before = Some(5);
    samples.add("before", &trim);

    let revocation = Revocation {
        subject: key(1),
        node_id: node("n1"),
        serial: 2,
        revoked_at: 3,
        revoked_by: "admin".into(),
        reason: "lost".into(),
        ejected_with: None,
    };
    samples.add_variants(&[
        RecoveryFact::Rotation(Rotation::default(), sealed(2), Some(sealed(1))),
        RecoveryFact::Reissue(enrollment::certificate()),
        RecoveryFact::Revocation(revocation.clone()),
        RecoveryFact::RevokedNode(node("n1")),
        RecoveryFact::Erasure(doc("notes:1"), erased),
    ]);
    let (org_id, app_id) = formation();
    let fact = RecoveryFact::Revocation(revocation);
    let record = RecoveryRecord {
        org_id,
        app_id,
        mesh_id: "00000001".into(),
        fact,
        formation_created_at: None,
    };
    samples.add("full", &record);
    samples.add(
        "full",
        &RecoveryLog {
            written_at: 1,
            records: vec![record.clone()],
            cluster_id: [2; 16],
            began_at: 3,
            ..RecoveryLog::default()
        },
    );
    samples.add(
        "full",
        &RestoreState {
            floor: 1,
            index: 2,
            lost: vec![(3, 4)],
            awaits_log: true,
            checks_rotations: true,
            replayed_to: Some(5),
            releases: true,
            arrived_at: 6,
            ..RestoreState::default()
        },
    );
    add_lineage(samples, &record);
    let changes = [
        ChangeRecovery::AddDestination("/backups".into()),
        ChangeRecovery::Replay(Box::new(record)),
        ChangeRecovery::FinishReplay(1),
        ChangeRecovery::Override,
        ChangeRecovery::AddPredecessor([3; 16]),
        ChangeRecovery::ReplayAccess(AccessDecision {
            subject: AccessSubject::Role(crate::callers::id("acme:B")),
            order: u64::MAX,
            is_ended: true,
        }),
    ];
    samples.add_variants(&changes);
    samples.add_nested(&[Command::ChangeRecovery(ChangeRecovery::Override)]);
    for change in changes {
        samples.add(
            &format!("ChangeRecovery-{}", super::variant_name(&change)),
            &super::Extension(Command::ChangeRecovery(change)),
        );
    }

    let (org_id, app_id) = formation();
    let uptime = Uptime { until: 9, outages: vec![(1, 2), (4, 8)] };
    samples.add("full", &uptime);
    let command = RecordUptime { fence, org_id, app_id, uptime };
    samples.add("full", &command);
    samples.add_nested(&[Command::RecordUptime(command)]);
}

/// Adds the fields of cluster version 11.
fn add_lineage(samples: &mut Samples, record: &RecoveryRecord) {
    let expected = ExpectedLog { cluster_id: [2; 16], as_of: 8 };
    samples.add("full", &expected);
    let state = RestoreState {
        predecessors: Some(vec![[1; 16], [2; 16]]),
        released_at: Some(7),
        expected_log: Some(expected),
        ..RestoreState::default()
    };
    samples.add("lineage", &state);
    let sighting = Sighting { cluster_id: [3; 16], written_at: 4, saw_start: true };
    samples.add("full", &sighting);
    let log = RecoveryLog {
        records: vec![RecoveryRecord { formation_created_at: Some(5), ..record.clone() }],
        destinations: Some(vec!["/backups".into()]),
        sightings: Some(vec![sighting]),
        ..RecoveryLog::default()
    };
    samples.add("lineage", &log);
    // Only `apply` can set the order, which is the last of ten fields.
    let ordered: Rotation =
        codec::decode_exact(b"\x8a\x02\x03\x60\xf6\x02\xf6\x00\x00\x04\x05").expect("a rotation");
    samples.add("ordered", &ordered);
}
