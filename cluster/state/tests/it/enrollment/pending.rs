//! Pending and denied enrollment requests.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query;
use peat_gateway_state::record::*;
use peat_gateway_state::{Command, Envelope, Outcome};

use super::{certificate, enroll};
use crate::support::Cluster;
use crate::support::enroll::{by_token, create_token, deny, node, request, set_policy};
use crate::support::make::{self, app, org};

fn strict() -> Cluster {
    let mut cluster = Cluster::with_acme();
    cluster.done(set_policy("acme", "alpha", EnrollmentPolicy::Strict));
    cluster
}

/// Returns a distinct key for each number.
fn key(number: u32) -> PublicKey {
    let mut key = [0; 32];
    key[..4].copy_from_slice(&number.to_be_bytes());
    PublicKey(key)
}

/// Submits a device's request from an address; returns the code if it is rejected.
fn request_from(cluster: &mut Cluster, address: &str, number: u32) -> Result<(), String> {
    let command = Command::RequestEnrollment(RequestEnrollment {
        org_id: org("acme"),
        app_id: app("alpha"),
        subject: key(number),
        node_id: node(&format!("n{number}")),
        tier: Tier::Tactical,
    });
    let actor = Actor { source: address.to_owned(), ..make::actor("anonymous") };
    match cluster.send_envelope(&Envelope::new(actor, command)).outcome {
        Outcome::EnrollmentRequest(_) => Ok(()),
        Outcome::Rejected(rejection) => Err(rejection.code),
        other => panic!("{other:?}"),
    }
}

fn deny_key(subject: PublicKey) -> Command {
    let org_id = org("acme");
    let app_id = app("alpha");
    let reason = "nobody knows it".to_owned();
    Command::DenyEnrollment(DenyEnrollment { org_id, app_id, subject, reason })
}

fn kept(cluster: &Cluster) -> Vec<EnrollmentRequest> {
    let org = org("acme");
    let app = app("alpha");
    query::enrollment_requests(&cluster.rows, &org, &app, None, usize::MAX).expect("rows are read")
}

#[test]
fn strict_formation_admits_devices_that_an_operator_approves() {
    let mut cluster = Cluster::with_acme();
    cluster.done(create_token("acme", "alpha", "T1", None));
    cluster.done(set_policy("acme", "alpha", EnrollmentPolicy::Strict));
    assert_eq!(cluster.rejected(enroll("n1", 1, by_token("T1"))), code::POLICY_FORBIDS);
    assert_eq!(cluster.rejected(enroll("n1", 1, Entitlement::Request)), code::REQUEST_NOT_FOUND);
    let original = cluster.done(request("acme", "alpha", "n1", 1)).outcome;
    cluster.now += 5;
    assert_eq!(cluster.done(request("acme", "alpha", "n1", 1)).outcome, original);
    // An approval applies only to the requested node ID.
    assert_eq!(cluster.rejected(enroll("n2", 1, Entitlement::Request)), code::REQUEST_NOT_FOUND);
    let approved = certificate(&cluster.done(enroll("n1", 1, Entitlement::Request)));
    assert_eq!(approved.grounds, AdmissionBasis::Request);
    assert_eq!(certificate(&cluster.done(request("acme", "alpha", "n1", 1))), approved);

    cluster.done(request("acme", "alpha", "n2", 2));
    cluster.done(deny("acme", "alpha", 2));
    let response = cluster.done(request("acme", "alpha", "n2", 2)).outcome;
    let Outcome::EnrollmentRequest(response) = response else { panic!("{response:?}") };
    assert_eq!(response.denied.as_deref(), Some("nobody knows it"));
    cluster.now += REQUEST_RETENTION_MS + 60_000;
    cluster.done(enroll("n9", 9, Entitlement::Operator));
    let left = query::enrollment_requests(&cluster.rows, &org("acme"), &app("alpha"), None, 9);
    assert!(left.unwrap().is_empty());
}

#[test]
fn pending_request_cannot_be_modified() {
    let mut cluster = strict();
    cluster.done(request("acme", "alpha", "drone-2", 1));
    let seen = kept(&cluster);
    assert_eq!(cluster.rejected(request("acme", "alpha", "hq", 1)), code::KEY_TAKEN);
    let higher = match request("acme", "alpha", "drone-2", 1) {
        Command::RequestEnrollment(original) => {
            Command::RequestEnrollment(RequestEnrollment { tier: Tier::Enterprise, ..original })
        }
        other => panic!("{other:?}"),
    };
    cluster.done(higher);
    assert_eq!(kept(&cluster), seen);
    // A denial applies to the key, whatever the node ID.
    cluster.done(deny("acme", "alpha", 1));
    let response = cluster.done(request("acme", "alpha", "hq", 1)).outcome;
    let Outcome::EnrollmentRequest(response) = response else { panic!("{response:?}") };
    assert!(response.denied.is_some());
}

#[test]
fn one_source_cannot_take_all_pending_request_slots() {
    let mut cluster = strict();
    let rejected = Err(code::TOO_MANY_REQUESTS.to_owned());
    for number in 0..REQUESTS_PER_SOURCE_MAX {
        assert_eq!(request_from(&mut cluster, "192.0.2.1", number), Ok(()));
        // A single host controls an entire /64 network.
        let address = format!("2001:db8::{number:x}");
        assert_eq!(request_from(&mut cluster, &address, 100 + number), Ok(()));
    }
    assert_eq!(request_from(&mut cluster, "192.0.2.1", 200), rejected);
    assert_eq!(request_from(&mut cluster, "2001:db8::ffff:0:0:1", 200), rejected);
    assert_eq!(request_from(&mut cluster, "192.0.2.2", 200), Ok(()));
    assert_eq!(request_from(&mut cluster, "2001:db8:0:1::1", 201), Ok(()));
    // A pending device keeps its slot, and a denial frees the slot.
    assert_eq!(request_from(&mut cluster, "192.0.2.1", 0), Ok(()));
    cluster.done(deny_key(key(0)));
    assert_eq!(request_from(&mut cluster, "192.0.2.1", 202), Ok(()));
    assert_eq!(request_from(&mut cluster, "192.0.2.1", 203), rejected);
    cluster.now += REQUEST_RETENTION_MS + 60_000;
    assert_eq!(request_from(&mut cluster, "192.0.2.1", 203), Ok(()));
}

#[test]
fn a_formation_keeps_a_bounded_number_of_requests() {
    let mut cluster = strict();
    for number in 0..REQUESTS_PER_FORMATION_MAX {
        let address = format!("192.0.2.{}", number / REQUESTS_PER_SOURCE_MAX);
        assert_eq!(request_from(&mut cluster, &address, number), Ok(()));
    }
    let number = REQUESTS_PER_FORMATION_MAX;
    let rejected = Err(code::TOO_MANY_REQUESTS.to_owned());
    assert_eq!(request_from(&mut cluster, "192.0.2.99", number), rejected);
    cluster.now += REQUEST_RETENTION_MS + 1;
    assert_eq!(request_from(&mut cluster, "192.0.2.99", number), Ok(()));
}

#[test]
fn oldest_denied_request_is_evicted_by_a_new_one() {
    let mut cluster = strict();
    for number in 0..=DENIED_PER_FORMATION_MAX {
        cluster.now += 1;
        assert_eq!(request_from(&mut cluster, "192.0.2.1", number), Ok(()));
        cluster.done(deny_key(key(number)));
    }
    let left = kept(&cluster);
    assert_eq!(left.len(), DENIED_PER_FORMATION_MAX as usize);
    assert!(left.iter().all(|request| request.subject != key(0)));
    // Denying a request twice doesn't count it twice.
    cluster.done(deny_key(key(1)));
    assert_eq!(kept(&cluster).len(), DENIED_PER_FORMATION_MAX as usize);
}
