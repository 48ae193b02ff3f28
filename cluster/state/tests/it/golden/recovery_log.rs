//! Golden bytes of erasure records, the recovery log and a formation's uptime.

use peat_gateway_state::command::*;
use peat_gateway_state::internal::*;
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
    };
    samples.add("full", &erased);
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
    let record = RecoveryRecord { org_id, app_id, mesh_id: "00000001".into(), fact };
    samples.add("full", &record);
    samples.add(
        "full",
        &RecoveryLog {
            written_at: 1,
            records: vec![record.clone()],
            cluster_id: [2; 16],
            restored_at: 3,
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
        },
    );
    let changes = [
        ChangeRecovery::AddDestination("/backups".into()),
        ChangeRecovery::Replay(Box::new(record)),
        ChangeRecovery::FinishReplay(1),
        ChangeRecovery::Override,
    ];
    samples.add_variants(&changes);
    samples.add_variants(&[Extension::ChangeRecovery(ChangeRecovery::Override)]);
    for change in changes {
        samples.add(
            &format!("ChangeRecovery-{}", super::variant_name(&change)),
            &Extension::ChangeRecovery(change),
        );
    }

    let (org_id, app_id) = formation();
    let uptime = Uptime { until: 9, outages: vec![(1, 2), (4, 8)] };
    samples.add("full", &uptime);
    let command = RecordUptime { fence, org_id, app_id, uptime };
    samples.add("full", &command);
    samples.add_variants(&[Extension::RecordUptime(command)]);
}
