//! Every enrollment path, on an in-memory cluster.

mod deciding;
mod renewing;
mod revoking;

use std::sync::atomic::Ordering;

use ed25519_dalek::{Signer, SigningKey};
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_keys::{Kek, Keyring};
use peat_gateway_mesh::bundle::CertificateBundle;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_state::Space;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{AdmissionBasis, EnrollmentPolicy, Tier, permission};
use zeroize::Zeroizing;

use super::*;
use crate::enrollment::certificates::{NewCertificate, Renewal, RevocationRequest};
use crate::enrollment::proof::Proof;
use crate::enrollment::tokens::NewToken;
use crate::enrollment::{Admission, Applicant, Enrolled, Evidence};
use peat_gateway_api_types::statements::{Purpose, statement};

fn key(number: u8) -> SigningKey {
    SigningKey::from_bytes(&[number; 32])
}

fn public(number: u8) -> PublicKey {
    PublicKey(key(number).verifying_key().to_bytes())
}

fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    now.as_millis().try_into().unwrap()
}

fn proof(purpose: Purpose, number: u8, node: &str, timestamp_ms: u64) -> Proof {
    let text = statement(purpose, "acme", "alpha", timestamp_ms, node);
    Proof { timestamp_ms, signature: key(number).sign(text.as_bytes()).to_bytes() }
}

fn applicant(number: u8, node: &str, token: Option<&str>) -> Applicant {
    Applicant {
        org: "acme".to_owned(),
        app: "alpha".to_owned(),
        key: public(number),
        node_id: node.to_owned(),
        tier: Some(Tier::Edge),
        token: token.map(|token| Zeroizing::new(token.to_owned())),
        provider_credentials: Default::default(),
        source: format!("192.0.2.{number}"),
        request_id: "test".to_owned(),
    }
}

fn enrolled(admission: Admission) -> Enrolled {
    match admission {
        Admission::Enrolled(enrolled) => *enrolled,
        Admission::Waiting(request) => panic!("the request is pending: {request:?}"),
        Admission::Unapproved { .. } => panic!("no device code was presented"),
    }
}

async fn formation(policy: EnrollmentPolicy) -> (Service, Arc<Memory>) {
    let (service, cluster) = service().await;
    service.formations.create(&call(), "acme", new_formation("alpha", policy)).await.unwrap();
    (service, cluster)
}

fn new_token(max_uses: Option<u32>) -> NewToken {
    NewToken {
        node_id: None,
        app_id: "alpha".to_owned(),
        label: "for the drones".to_owned(),
        max_uses,
        expires_at: None,
        tier: Tier::Regional,
        permissions: permission::RELAY,
        certificate_validity_ms: None,
    }
}

async fn token(service: &Service, max_uses: Option<u32>) -> (String, String) {
    token_of(service, new_token(max_uses)).await
}

async fn token_of(service: &Service, new: NewToken) -> (String, String) {
    let made = service.enrollment_tokens.create(&call(), "acme", new).await.unwrap().value;
    (made.token.token_id.as_str().to_owned(), made.secret.unwrap().as_str().to_owned())
}

/// Checks that a device that trusts only the mesh's authority accepts the certificate.
fn accepted_by_the_mesh(enrolled: &Enrolled) {
    let certificate = MeshCertificate::decode(&enrolled.certificate.encoded).unwrap();
    assert_eq!(certificate.claims().mesh_id, enrolled.mesh_id);
    let subject = certificate.claims().subject_key;
    let mut bundle = CertificateBundle::new([enrolled.authority.0]);
    bundle.add(certificate, now_ms()).unwrap();
    assert!(bundle.validate_peer(&subject, now_ms()).is_some());
}

#[tokio::test]
async fn a_device_with_a_token_gets_what_it_needs_to_join_the_mesh() {
    let (service, _) = formation(EnrollmentPolicy::Controlled).await;
    let (token_id, secret) = token(&service, Some(1)).await;
    let signed = proof(Purpose::Enroll, 1, "drone-1", now_ms());
    let applicant_1 = applicant(1, "drone-1", Some(&secret));
    let first = service.enrollment.enroll_with_proof(applicant_1, &signed).await.unwrap();
    let first = enrolled(first.value);
    accepted_by_the_mesh(&first);
    assert!(first.formation_secret.is_some());
    assert_eq!(first.certificate.tier, Tier::Regional);
    let grounds = &first.certificate.grounds;
    assert!(matches!(grounds, AdmissionBasis::Token(id) if id.as_str() == token_id), "{grounds:?}");
    assert!(first.renew_after.unwrap() > now_ms());
    // If the response was lost, the same key gets the same certificate again. Another key is rejected.
    let again = service.enrollment.enroll(applicant(1, "drone-1", Some(&secret))).await.unwrap();
    assert_eq!(enrolled(again.value).certificate, first.certificate);
    let other = service.enrollment.enroll(applicant(2, "drone-2", Some(&secret))).await;
    assert_eq!(code_of(other), "token_refused");
    let used = service.enrollment_tokens.get(&call(), "acme", &token_id).await.unwrap().value;
    assert_eq!(used.uses, 1);
}

#[tokio::test]
async fn single_use_token_enrolls_one_of_forty_concurrent_devices() {
    let (service, _) = formation(EnrollmentPolicy::Controlled).await;
    let (_, secret) = token(&service, Some(1)).await;
    let attempts = (1..=40).map(|number| {
        let applicant = applicant(number, &format!("drone-{number}"), Some(&secret));
        service.enrollment.enroll(applicant)
    });
    let results = futures_util::future::join_all(attempts).await;
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 1);
    let rejected = results.into_iter().filter_map(Result::err);
    assert!(rejected.into_iter().all(|error| error.code == "token_refused"));
}

#[tokio::test]
async fn enrollment_fails_unless_the_policy_is_satisfied() {
    let (service, _) = formation(EnrollmentPolicy::Controlled).await;
    let (_, secret) = token(&service, None).await;
    let (_, other) = token(&service, None).await;
    let enroll = |number, token| service.enrollment.enroll(applicant(number, "drone", token));
    assert_eq!(code_of(enroll(1, None).await), "token_required");
    let (id, _) = secret.rsplit_once('_').unwrap();
    let (_, foreign) = other.rsplit_once('_').unwrap();
    for wrong in ["", "eyJhbGciOi.x.y", id, &format!("{id}_{foreign}")] {
        let rejected = enroll(1, Some(wrong)).await.map(drop).unwrap_err();
        assert_eq!(
            (rejected.kind, rejected.code.as_ref()),
            (Kind::Unauthenticated, "token_refused")
        );
    }
    let late = now_ms() - 11 * 60 * 1000;
    for (signed, code) in [
        (proof(Purpose::Enroll, 2, "drone", now_ms()), "proof_refused"),
        (proof(Purpose::Renew, 1, "drone", now_ms()), "proof_refused"),
        (proof(Purpose::Enroll, 1, "another", now_ms()), "proof_refused"),
        (proof(Purpose::Enroll, 1, "drone", late), "proof_out_of_time"),
    ] {
        let applicant = applicant(1, "drone", Some(&secret));
        assert_eq!(code_of(service.enrollment.enroll_with_proof(applicant, &signed).await), code);
    }
    assert_eq!(
        code_of(service.enrollment.enroll(applicant(1, "a\nb", Some(&secret))).await),
        "invalid_node_id"
    );
    let elsewhere = Applicant { app: "beta".to_owned(), ..applicant(1, "drone", Some(&secret)) };
    assert_eq!(code_of(service.enrollment.enroll(elsewhere).await), "not_found");
}

#[tokio::test]
async fn token_guessing_is_rate_limited_without_locking_out_neighbors() {
    let (service, _) = formation(EnrollmentPolicy::Controlled).await;
    let (_, secret) = token(&service, None).await;
    let mut codes = Vec::new();
    for _ in 0..40 {
        codes.push(code_of(
            service.enrollment.enroll(applicant(1, "drone", Some("peat_A_b"))).await,
        ));
    }
    assert_eq!(codes.last().map(String::as_str), Some("too_many_attempts"));
    // A neighbor shares the guessing device's address.
    let neighbor =
        || Applicant { source: "192.0.2.1".to_owned(), ..applicant(2, "neighbour", Some(&secret)) };
    let first = enrolled(service.enrollment.enroll(neighbor()).await.unwrap().value);
    let without_token = Applicant { token: None, ..neighbor() };
    enrolled(service.enrollment.enroll(without_token).await.unwrap().value);
    let renewal = Renewal {
        org: "acme".to_owned(),
        app: "alpha".to_owned(),
        certificate: first.certificate.encoded,
        proof: proof(Purpose::Renew, 2, "neighbour", now_ms()),
        source: "192.0.2.1".to_owned(),
        request_id: "test".to_owned(),
    };
    assert!(service.enrollment.renew(renewal).await.is_ok());
    let unknown = Applicant { token: None, key: public(3), ..neighbor() };
    assert_eq!(code_of(service.enrollment.enroll(unknown).await), "too_many_attempts");
    enrolled(
        service.enrollment.enroll(applicant(4, "elsewhere", Some(&secret))).await.unwrap().value,
    );
}

#[tokio::test]
async fn malformed_requests_are_rate_limited() {
    let (service, _) = formation(EnrollmentPolicy::Open).await;
    for _ in 0..30 {
        service.enrollment.count_rejection("192.0.2.1", "acme");
    }
    let rejected = service.enrollment.enroll(applicant(1, "drone", None)).await;
    assert_eq!(code_of(rejected), "too_many_attempts");
    enrolled(service.enrollment.enroll(applicant(2, "drone", None)).await.unwrap().value);
}

#[tokio::test]
async fn repeatedly_rejected_device_leaves_one_audit_entry() {
    let (service, _) = formation(EnrollmentPolicy::Open).await;
    service.enrollment.enroll(applicant(1, "hq", None)).await.unwrap();
    for _ in 0..10 {
        assert_eq!(
            code_of(service.enrollment.enroll(applicant(2, "hq", None)).await),
            "node_id_taken"
        );
    }
    let audit = service
        .audit
        .search(&call(), Some("acme"), Search::default(), 100)
        .await
        .unwrap()
        .value
        .entries;
    assert_eq!(audit.iter().filter(|entry| entry.result == "node_id_taken").count(), 1);
}

#[tokio::test]
async fn genesis_of_a_deleted_formation_is_rejected_in_its_successor() {
    let (service, cluster) = formation(EnrollmentPolicy::Open).await;
    let org = org_id("acme").unwrap();
    let app = app_id("alpha").unwrap();
    let key = peat_gateway_state::keys::formation(&org, &app);
    let old = {
        let snapshot = cluster.read(Consistency::default(), READ_TIMEOUT).await.unwrap();
        snapshot.reader().get(Space::Genesis, &key).unwrap().unwrap()
    };
    service.formations.delete(&call(), "acme", "alpha", None).await.unwrap();
    service
        .formations
        .create(&call(), "acme", new_formation("alpha", EnrollmentPolicy::Open))
        .await
        .unwrap();
    service.enrollment.enroll(applicant(1, "a", None)).await.unwrap();
    cluster.put_back(Space::Genesis, key, old);
    let enrolled = service.enrollment.enroll(applicant(2, "b", None)).await.map(drop).unwrap_err();
    let exported = service
        .formations
        .export_credentials(&call(), "acme", "alpha")
        .await
        .map(drop)
        .unwrap_err();
    for rejected in [enrolled, exported] {
        assert_eq!(rejected.kind, Kind::Internal);
        let cause = rejected.source.expect("the error has a cause for the log").to_string();
        assert!(cause.contains("the stored data was modified externally"), "{cause}");
    }
}

#[tokio::test]
async fn gateway_failures_do_not_count_against_a_device() {
    let (service, cluster) = formation(EnrollmentPolicy::Open).await;
    cluster.has_no_leader.store(true, Ordering::Relaxed);
    for _ in 0..40 {
        assert_eq!(
            code_of(service.enrollment.enroll(applicant(1, "drone", None)).await),
            "unavailable"
        );
    }
    cluster.has_no_leader.store(false, Ordering::Relaxed);
    enrolled(service.enrollment.enroll(applicant(1, "drone", None)).await.unwrap().value);
}

#[tokio::test]
async fn enrollment_that_cannot_be_signed_fails_without_consuming_the_token() {
    let (service, cluster) = formation(EnrollmentPolicy::Controlled).await;
    let (token_id, secret) = token(&service, Some(1)).await;
    let wrong_key = Keyring::local(Kek::from_bytes(&[8; 32]));
    let with_wrong_key = Service::over(cluster, wrong_key, Settings::default());
    assert!(with_wrong_key.enrollment.enroll(applicant(1, "drone", Some(&secret))).await.is_err());
    assert_eq!(
        service.enrollment_tokens.get(&call(), "acme", &token_id).await.unwrap().value.uses,
        0
    );
    enrolled(service.enrollment.enroll(applicant(1, "drone", Some(&secret))).await.unwrap().value);
}

#[tokio::test]
async fn open_formation_enrolls_anyone_and_shares_its_secret_only_if_configured() {
    let (service, _) = formation(EnrollmentPolicy::Open).await;
    let first = enrolled(service.enrollment.enroll(applicant(1, "a", None)).await.unwrap().value);
    assert!(first.formation_secret.is_some());
    assert_eq!((first.certificate.tier, first.certificate.permissions), (Tier::Tactical, 0));
    let changes =
        spec(json!({ "enrollment": { "certificate_validity_ms": 0, "shares_secret": false } }));
    service.formations.update(&call(), ("acme", "alpha"), None, changes).await.unwrap();
    let second = enrolled(service.enrollment.enroll(applicant(2, "b", None)).await.unwrap().value);
    assert!(second.formation_secret.is_none());
    assert_eq!((second.certificate.expires_at, second.renew_after), (0, None));
    accepted_by_the_mesh(&second);
}

#[tokio::test]
async fn field_signed_certificate_is_registered_and_revoked_with_its_issuer() {
    let (service, _) = formation(EnrollmentPolicy::Controlled).await;
    let new = |number, node_id: &str, permissions| NewCertificate {
        node_id: node_id.to_owned(),
        key: public(number),
        tier: Tier::Regional,
        permissions,
        validity_ms: None,
    };
    let may_enroll = new(1, "lead", permission::ENROLL | permission::RELAY);
    let lead =
        service.certificates.issue(&call(), "acme", "alpha", may_enroll).await.unwrap().value;
    let field = |issuer: u8, mesh_id: &str| {
        let lead = MeshCertificate::decode(&lead.encoded).unwrap();
        let mut claims = lead.claims().clone();
        claims.subject_key = public(2).0;
        claims.node_id = "drone".to_owned();
        claims.mesh_id = mesh_id.to_owned();
        claims.permissions = peat_gateway_mesh::certificate::Permissions::RELAY;
        MeshCertificate::issue(claims, &KeyPair::from_seed(key(issuer).as_bytes()))
            .unwrap()
            .encode()
    };
    let mesh_id = MeshCertificate::decode(&lead.encoded).unwrap().claims().mesh_id.clone();
    let call = call();
    let register = |encoded| service.certificates.register(&call, "acme", "alpha", encoded);
    assert_eq!(code_of(register(field(3, &mesh_id)).await), "issuer_refused");
    assert_eq!(code_of(register(field(1, "00000000")).await), "invalid_certificate");
    let mut corrupt = field(1, &mesh_id);
    *corrupt.last_mut().unwrap() ^= 1;
    assert_eq!(code_of(register(corrupt).await), "invalid_certificate");
    let registered = register(field(1, &mesh_id)).await.unwrap().value;
    assert_eq!(registered.grounds, AdmissionBasis::Delegate(public(1)));
    let eject = RevocationRequest { eject: true, ..RevocationRequest::default() };
    let ejected = service.certificates.revoke(&call, "acme", "alpha", "lead", eject).await;
    assert_eq!(ejected.unwrap().value.others, 1);
    let revoked = service
        .certificates
        .list_revocations(&call, "acme", "alpha", None, 10)
        .await
        .unwrap()
        .value
        .items;
    assert_eq!(revoked.len(), 2);
    assert_eq!(
        code_of(service.certificates.get(&call, "acme", "alpha", "ghost").await),
        "not_found"
    );
}

#[tokio::test]
async fn formation_and_providers_are_looked_up_with_one_linearizable_read() {
    let (service, memory) = formation(EnrollmentPolicy::Controlled).await;
    let mut device = applicant(1, "a", None);
    device.provider_credentials.shown = Some(Evidence::Token("opaque".to_owned()));
    memory.linearizable_reads.store(0, Ordering::Relaxed);
    let rejection = service.enrollment.enroll(device).await.err().unwrap();
    assert!(rejection.detail.contains("no enabled oidc provider"), "{rejection}");
    assert_eq!(memory.linearizable_reads.load(Ordering::Relaxed), 1);
}
