//! Devices that are pending operator approval.

use peat_gateway_state::record::{EnrollmentRequest, REQUESTS_PER_SOURCE_MAX};

use super::*;
use crate::enrollment::requests::Approval;

fn waits(admission: Admission) -> EnrollmentRequest {
    match admission {
        Admission::Waiting(request) => *request,
        _ => panic!("the device is not pending approval"),
    }
}

fn approval(node_id: &str) -> Approval {
    Approval { node_id: node_id.to_owned(), ..Approval::default() }
}

#[tokio::test]
async fn strict_formation_requires_an_operator_decision_and_the_device_polls_for_it() {
    let (service, _) = formation(EnrollmentPolicy::Strict).await;
    let first = waits(service.enrollment.enroll(applicant(1, "a", None)).await.unwrap().value);
    assert_eq!((first.denied.as_ref(), first.tier), (None, Tier::Edge));
    assert_eq!(
        waits(service.enrollment.enroll(applicant(1, "a", None)).await.unwrap().value),
        first
    );
    waits(service.enrollment.enroll(applicant(2, "b", None)).await.unwrap().value);
    let page = service.enrollment_requests.list(&call(), "acme", "alpha", None, 10).await.unwrap();
    assert_eq!(page.value.items.len(), 2);

    let one = public(1).to_string();
    let two = public(2).to_string();
    let relay = Approval { permissions: permission::RELAY, ..approval("a") };
    let approved =
        service.enrollment_requests.approve(&call(), "acme", "alpha", &one, relay.clone()).await;
    let approved = approved.unwrap().value;
    assert_eq!(approved.grounds, AdmissionBasis::Request);
    let got = enrolled(service.enrollment.enroll(applicant(1, "a", None)).await.unwrap().value);
    assert_eq!(got.certificate, approved);
    accepted_by_the_mesh(&got);
    service
        .enrollment_requests
        .deny(&call(), "acme", "alpha", &two, "no".to_owned())
        .await
        .unwrap();
    let denied = waits(service.enrollment.enroll(applicant(2, "b", None)).await.unwrap().value);
    assert_eq!(denied.denied.as_deref(), Some("no"));
    let gone = service.enrollment_requests.approve(&call(), "acme", "alpha", &one, relay).await;
    assert_eq!(code_of(gone), "request_not_found");
}

#[tokio::test]
async fn approval_certifies_the_reviewed_node_id_and_ignores_the_requested_tier() {
    let (service, _) = formation(EnrollmentPolicy::Strict).await;
    let requests_top_tier = Applicant { tier: Some(Tier::Enterprise), ..applicant(1, "hq", None) };
    waits(service.enrollment.enroll(requests_top_tier).await.unwrap().value);
    let call = call();
    let key = public(1).to_string();
    let approve =
        |node| service.enrollment_requests.approve(&call, "acme", "alpha", &key, approval(node));
    assert_eq!(code_of(approve("drone-2").await), "precondition_failed");
    let approved = approve("hq").await.unwrap().value;
    assert_eq!((approved.node_id.as_str(), approved.tier), ("hq", Tier::Tactical));
}

#[tokio::test]
async fn repeated_requests_from_a_pending_device_cause_no_further_writes() {
    let (service, _) = formation(EnrollmentPolicy::Strict).await;
    waits(service.enrollment.enroll(applicant(1, "drone-2", None)).await.unwrap().value);
    let written = service.status.applied_index();
    for _ in 0..3 {
        waits(service.enrollment.enroll(applicant(1, "drone-2", None)).await.unwrap().value);
        assert_eq!(code_of(service.enrollment.enroll(applicant(1, "hq", None)).await), "key_taken");
    }
    assert_eq!(service.status.applied_index(), written);
}

#[tokio::test]
async fn pending_requests_are_limited_per_source_and_excess_ones_write_nothing() {
    let (service, _) = formation(EnrollmentPolicy::Strict).await;
    let request = |number: u8, source: &str| {
        let source = source.to_owned();
        service
            .enrollment
            .enroll(Applicant { source, ..applicant(number, &format!("n{number}"), None) })
    };
    let slots = u8::try_from(REQUESTS_PER_SOURCE_MAX).unwrap();
    for number in 1..=slots {
        waits(request(number, "192.0.2.1").await.unwrap().value);
    }
    let written = service.status.applied_index();
    for number in 101..=110 {
        assert_eq!(code_of(request(number, "192.0.2.1").await), "too_many_requests");
    }
    assert_eq!(service.status.applied_index(), written);
    waits(request(120, "192.0.2.2").await.unwrap().value);
}
