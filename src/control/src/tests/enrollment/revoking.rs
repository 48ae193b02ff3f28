//! What remains of a revoked device.

use std::collections::BTreeMap;

use peat_gateway_api_types::PresenceUpdate;
use peat_gateway_state::command::{Command, ReportPresence};

use super::*;
use crate::devices::monitor::look;

/// Applies what the leader would report now, and returns how many devices that concerns.
async fn report(service: &Service, cluster: &Memory) -> usize {
    let rosters = service.devices.active_rosters().await.unwrap();
    let snapshot = cluster.read(Consistency::default(), READ_TIMEOUT).await.unwrap();
    let (_, reports) = look(snapshot.reader(), &rosters, &BTreeMap::new()).unwrap();
    let mut devices = 0;
    for (formation, transitions) in reports {
        devices += transitions.len();
        let command = ReportPresence::new(cluster.fence(), formation, transitions);
        cluster.lead(Command::ReportPresence(command));
    }
    devices
}

#[tokio::test]
async fn row_that_waits_for_a_successor_is_not_reported_again() {
    let (service, cluster) = formation(EnrollmentPolicy::Controlled).await;
    let (_, secret) = token(&service, None).await;
    service.enrollment.enroll(applicant(1, "drone-1", Some(&secret))).await.unwrap();
    let mut update = PresenceUpdate::default();
    update.interval_ms = Some(3_600_000);
    service.devices.update_device(&call(), ("acme", "alpha"), "drone-1", update).await.unwrap();
    let revoking = RevocationRequest::default();
    service.certificates.revoke(&call(), "acme", "alpha", "drone-1", revoking).await.unwrap();

    report(&service, &cluster).await;
    assert_eq!(report(&service, &cluster).await, 0);
    let snapshot = cluster.read(Consistency::default(), READ_TIMEOUT).await.unwrap();
    let id = formation_ref::FormationRef::parse("acme", "alpha").unwrap();
    let kept = query::device_presence(snapshot.reader(), (&id.org, &id.app), &public(1)).unwrap();
    assert_eq!(kept.expectation.interval_ms, Some(3_600_000));
}
