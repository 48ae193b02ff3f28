//! Devices that wait for an operator.

use peat_gateway_state::record::{EnrollmentRequest, REQUESTS_PER_SOURCE_MAX};

use super::*;
use crate::enrollment::requests::Approval;

fn waits(admission: Admission) -> EnrollmentRequest {
    match admission {
        Admission::Waiting(request) => *request,
        _ => panic!("the device waits for no operator"),
    }
}

fn approval(node_id: &str) -> Approval {
    Approval { node_id: node_id.to_owned(), ..Approval::default() }
}

#[tokio::test]
async fn in_a_strict_formation_an_operator_decides_and_the_device_asks_again() {
    let (service, _) = formation(EnrollmentPolicy::Strict).await;
    let first = waits(service.enroll(applicant(1, "a", None)).await.unwrap().value);
    assert_eq!((first.denied.as_ref(), first.tier), (None, Tier::Edge));
    assert_eq!(waits(service.enroll(applicant(1, "a", None)).await.unwrap().value), first);
    waits(service.enroll(applicant(2, "b", None)).await.unwrap().value);
    let page = service.enrollment_requests(&call(), "acme", "alpha", None, 10).await.unwrap();
    assert_eq!(page.value.items.len(), 2);

    let (one, two) = (public(1).to_string(), public(2).to_string());
    let relay = Approval { permissions: permission::RELAY, ..approval("a") };
    let approved = service.approve_enrollment(&call(), "acme", "alpha", &one, relay.clone()).await;
    let approved = approved.unwrap().value;
    assert_eq!(approved.grounds, Grounds::Request);
    let got = enrolled(service.enroll(applicant(1, "a", None)).await.unwrap().value);
    assert_eq!(got.certificate, approved);
    accepted_by_the_mesh(&got);
    service.deny_enrollment(&call(), "acme", "alpha", &two, "no".to_owned()).await.unwrap();
    let denied = waits(service.enroll(applicant(2, "b", None)).await.unwrap().value);
    assert_eq!(denied.denied.as_deref(), Some("no"));
    let gone = service.approve_enrollment(&call(), "acme", "alpha", &one, relay).await;
    assert_eq!(code_of(gone), "request_not_found");
}

#[tokio::test]
async fn an_approval_certifies_what_the_operator_saw_and_no_tier_that_the_device_chose() {
    let (service, _) = formation(EnrollmentPolicy::Strict).await;
    let wishes = Applicant { tier: Some(Tier::Enterprise), ..applicant(1, "hq", None) };
    waits(service.enroll(wishes).await.unwrap().value);
    let (call, key) = (call(), public(1).to_string());
    let approve = |node| service.approve_enrollment(&call, "acme", "alpha", &key, approval(node));
    assert_eq!(code_of(approve("drone-2").await), "precondition_failed");
    let approved = approve("hq").await.unwrap().value;
    assert_eq!((approved.node_id.as_str(), approved.tier), ("hq", Tier::Tactical));
}

#[tokio::test]
async fn a_waiting_device_writes_once_however_often_and_for_whatever_it_asks() {
    let (service, _) = formation(EnrollmentPolicy::Strict).await;
    waits(service.enroll(applicant(1, "drone-2", None)).await.unwrap().value);
    let written = service.applied_index();
    for _ in 0..3 {
        waits(service.enroll(applicant(1, "drone-2", None)).await.unwrap().value);
        assert_eq!(code_of(service.enroll(applicant(1, "hq", None)).await), "key_taken");
    }
    assert_eq!(service.applied_index(), written);
}

#[tokio::test]
async fn one_source_leaves_places_for_others_and_its_further_requests_leave_no_trace() {
    let (service, _) = formation(EnrollmentPolicy::Strict).await;
    let ask = |number: u8, source: &str| {
        let source = source.to_owned();
        service.enroll(Applicant { source, ..applicant(number, &format!("n{number}"), None) })
    };
    let places = u8::try_from(REQUESTS_PER_SOURCE_MAX).unwrap();
    for number in 1..=places {
        waits(ask(number, "192.0.2.1").await.unwrap().value);
    }
    let written = service.applied_index();
    for number in 101..=110 {
        assert_eq!(code_of(ask(number, "192.0.2.1").await), "too_many_requests");
    }
    assert_eq!(service.applied_index(), written);
    waits(ask(120, "192.0.2.2").await.unwrap().value);
}
