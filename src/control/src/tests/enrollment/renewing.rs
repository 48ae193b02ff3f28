//! Certificate renewal by the holder.

use peat_gateway_state::record::Certificate;

use super::*;
use crate::enrollment::certificates::Renewal;

/// Certificates are backdated by a minute, so one with this lifetime is due for renewal immediately.
const DUE_IMMEDIATELY_MS: u64 = 20_000;

async fn renew(
    service: &Service,
    certificate: &Certificate,
    key: u8,
) -> Result<Certificate, Error> {
    let renewal = Renewal {
        org: "acme".to_owned(),
        app: "alpha".to_owned(),
        certificate: certificate.encoded.clone(),
        proof: proof(Purpose::Renew, key, "a", now_ms()),
        source: "192.0.2.9".to_owned(),
        request_id: "test".to_owned(),
    };
    service.enrollment.renew(renewal).await.map(|reply| reply.value)
}

async fn issued(service: &Service, validity_ms: Option<u64>) -> Certificate {
    let new = NewCertificate {
        node_id: "a".to_owned(),
        key: public(1),
        tier: Tier::Regional,
        permissions: permission::RELAY,
        validity_ms,
    };
    service.certificates.issue(&call(), "acme", "alpha", new).await.unwrap().value
}

async fn set_formations_validity(service: &Service, validity_ms: u64) {
    let changes = spec(json!({ "enrollment": { "certificate_validity_ms": validity_ms } }));
    service.formations.update(&call(), ("acme", "alpha"), None, changes).await.unwrap();
}

/// Enrolls a device whose certificate is due immediately, and whose next one will be valid for a day.
async fn due_once(service: &Service, token: Option<&str>) -> Certificate {
    set_formations_validity(service, DUE_IMMEDIATELY_MS).await;
    let first = enrolled(service.enrollment.enroll(applicant(1, "a", token)).await.unwrap().value);
    set_formations_validity(service, 24 * 3600 * 1000).await;
    first.certificate
}

/// Renews a certificate, and returns the successor's generation and validity in ms.
async fn successor(service: &Service, certificate: &Certificate) -> (u64, u64) {
    let renewed = renew(service, certificate, 1).await.unwrap();
    (renewed.generation.into(), renewed.expires_at - renewed.issued_at - 60_000)
}

#[tokio::test]
async fn a_renewal_keeps_an_operators_short_validity_unless_the_formations_is_shorter() {
    let (service, _) = formation(EnrollmentPolicy::Controlled).await;
    let first = issued(&service, Some(DUE_IMMEDIATELY_MS)).await;
    assert_eq!(successor(&service, &first).await, (2, DUE_IMMEDIATELY_MS));
    set_formations_validity(&service, 0).await;
    assert_eq!(successor(&service, &first).await, (3, DUE_IMMEDIATELY_MS));
    set_formations_validity(&service, 15_000).await;
    assert_eq!(successor(&service, &first).await, (4, 15_000));
}

#[tokio::test]
async fn a_renewal_keeps_a_tokens_short_validity_even_after_the_token_is_deleted() {
    let (service, _) = formation(EnrollmentPolicy::Controlled).await;
    let brief = NewToken { certificate_validity_ms: Some(DUE_IMMEDIATELY_MS), ..new_token(None) };
    let (token_id, secret) = token_of(&service, brief).await;
    let first =
        enrolled(service.enrollment.enroll(applicant(1, "a", Some(&secret))).await.unwrap().value);
    assert_eq!(successor(&service, &first.certificate).await, (2, DUE_IMMEDIATELY_MS));
    service.enrollment_tokens.delete(&call(), "acme", &token_id).await.unwrap();
    assert_eq!(successor(&service, &first.certificate).await, (3, DUE_IMMEDIATELY_MS));
}

#[tokio::test]
async fn certificate_is_renewed_once_when_due_and_retries_return_the_same_one() {
    let (service, _) = formation(EnrollmentPolicy::Open).await;
    let first = due_once(&service, None).await;
    let second = renew(&service, &first, 1).await.unwrap();
    assert_eq!((second.generation, second.subject, second.tier), (2, first.subject, first.tier));
    let written = service.status.applied_index();
    for presented in [&first, &second, &second] {
        assert_eq!(renew(&service, presented, 1).await.unwrap(), second);
    }
    assert_eq!(service.status.applied_index(), written);
    assert_eq!(code_of(renew(&service, &second, 2).await), "proof_refused");
    let revoking =
        RevocationRequest { reason: "it was stolen".to_owned(), ..RevocationRequest::default() };
    service.certificates.revoke(&call(), "acme", "alpha", "a", revoking).await.unwrap();
    assert_eq!(code_of(renew(&service, &second, 1).await), "certificate_revoked");
    assert_eq!(code_of(service.enrollment.enroll(applicant(1, "a", None)).await), "key_revoked");
}

#[tokio::test]
async fn device_renews_by_enrolling_again_with_an_exhausted_token() {
    let (service, _) = formation(EnrollmentPolicy::Controlled).await;
    let (token_id, secret) = token(&service, Some(1)).await;
    let request = || async {
        let reply = service.enrollment.enroll(applicant(1, "a", Some(&secret))).await;
        enrolled(reply.unwrap().value)
    };
    let first = due_once(&service, Some(&secret)).await;
    let second = request().await;
    accepted_by_the_mesh(&second);
    let renewed = &second.certificate;
    assert_eq!((renewed.generation, renewed.subject), (2, first.subject));
    assert_eq!((renewed.tier, renewed.permissions), (first.tier, first.permissions));
    assert!(second.renew_after.unwrap() > now_ms());
    assert_eq!(request().await.certificate, *renewed);
    assert_eq!(
        service.enrollment_tokens.get(&call(), "acme", &token_id).await.unwrap().value.uses,
        1
    );
}
