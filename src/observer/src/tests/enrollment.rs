//! Devices that enroll over the mesh protocol get the same decisions as over HTTP.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use ed25519_dalek::{Signer as _, SigningKey};
use peat_gateway_api_types::FormationSpec;
use peat_gateway_api_types::statements::{Purpose, statement};
use peat_gateway_cluster::Consistency;
use peat_gateway_control::enrollment::certificates::RevocationRequest;
use peat_gateway_control::enrollment::proof::Proof;
use peat_gateway_control::enrollment::requests::Approval;
use peat_gateway_control::enrollment::tokens::NewToken;
use peat_gateway_control::enrollment::{Admission, Applicant};
use peat_gateway_control::memory::Memory;
use peat_gateway_control::{Call, Caller, Error, Kind, Service, Settings};
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_keys::{Kek, Keyring};
use peat_gateway_mesh::admission::Enroll as _;
use peat_gateway_mesh::certificate::Tier;
use peat_gateway_mesh::enrollment::{Application, Decision, EnrollmentError, EnrollmentRequest};
use peat_gateway_state::command::QuotaChanges;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{self, EnrollmentPolicy};
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use crate::link::enrollment::EnrollmentHandler;

/// A gateway with one formation.
struct Gateway {
    service: Service,
    handler: EnrollmentHandler,
}

fn call() -> Call {
    Call {
        caller: Caller::Admin,
        source: "127.0.0.1".to_owned(),
        request_id: "test".to_owned(),
        idempotency: None,
        reason: None,
        consistency: Consistency::default(),
    }
}

fn key(device: u8) -> SigningKey {
    SigningKey::from_bytes(&[device; 32])
}

fn public(device: u8) -> PublicKey {
    PublicKey(key(device).verifying_key().to_bytes())
}

fn address(device: u8) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, device], 11204))
}

impl Gateway {
    async fn start(policy: EnrollmentPolicy, quotas: QuotaChanges) -> Self {
        let keyring = Keyring::local(Kek::from_bytes(&[9; 32]));
        let service = Service::over(Arc::new(Memory::start()), keyring, Settings::default());
        service.organizations.create(&call(), "acme", "Acme".to_owned(), quotas).await.unwrap();
        let mut new = FormationSpec::default();
        new.app_id = Some("alpha".to_owned());
        new.enrollment_policy = Some(policy.into());
        let formation = service.formations.create(&call(), "acme", new).await.unwrap().value;
        let handler = EnrollmentHandler {
            enrollment: Arc::new(service.enrollment.clone()),
            rejections: service.rejections.clone(),
            org: formation.org_id,
            app: formation.app_id,
            mesh_id: formation.mesh_id,
        };
        Self { service, handler }
    }

    /// Returns a token for one key.
    async fn token(&self) -> String {
        let new = NewToken {
            node_id: None,
            app_id: "alpha".to_owned(),
            label: "for one".to_owned(),
            max_uses: Some(1),
            expires_at: None,
            tier: record::Tier::Edge,
            permissions: 0,
            certificate_validity_ms: None,
        };
        let created =
            self.service.enrollment_tokens.create(&call(), "acme", new).await.unwrap().value;
        created.secret.unwrap().as_str().to_owned()
    }

    fn application(&self, device: u8, token: &str) -> Application {
        Application {
            mesh_id: self.handler.mesh_id.clone(),
            node_id: format!("unit-{device}"),
            requested_tier: Tier::Edge,
            token: Zeroizing::new(token.as_bytes().to_vec()),
            timestamp_ms: unix_ms(),
        }
    }

    async fn submit(&self, device: u8, application: Application) -> Decision {
        let request =
            EnrollmentRequest::sign(application, &KeyPair::from_seed(key(device).as_bytes()))
                .unwrap();
        self.handler.enroll(request, Some(address(device))).await.response.decision
    }

    /// Enrolls a device over the mesh protocol, and returns the decision.
    async fn enroll(&self, device: u8, token: &str) -> Decision {
        self.submit(device, self.application(device, token)).await
    }

    /// Enrolls a device without a token over the mesh protocol, and returns why its request is pending.
    async fn pending_reason(&self, device: u8) -> Option<String> {
        let request = EnrollmentRequest::sign(
            self.application(device, ""),
            &KeyPair::from_seed(key(device).as_bytes()),
        )
        .unwrap();
        let explained = self.handler.enroll(request, Some(address(device))).await;
        assert_eq!(explained.response.decision, Decision::Pending);
        explained.pending_reason
    }

    /// Enrolls a device as the HTTP route does, and returns the result.
    async fn enroll_over_http(&self, device: u8, token: &str) -> Result<Admission, Error> {
        let node_id = format!("unit-{device}");
        let timestamp_ms = unix_ms();
        let text = statement(Purpose::Enroll, "acme", "alpha", timestamp_ms, &node_id);
        let signature = key(device).sign(text.as_bytes()).to_bytes();
        let applicant = Applicant {
            org: "acme".to_owned(),
            app: "alpha".to_owned(),
            key: public(device),
            node_id,
            tier: Some(record::Tier::Edge),
            token: Some(Zeroizing::new(token.to_owned())).filter(|token| !token.is_empty()),
            provider_credentials: Default::default(),
            source: address(device).ip().to_string(),
            request_id: "test".to_owned(),
        };
        let proof = Proof { timestamp_ms, signature };
        self.service.enrollment.enroll_with_proof(applicant, &proof).await.map(|reply| reply.value)
    }
}

#[tokio::test]
async fn device_in_a_strict_formation_waits_for_an_operator_and_gets_the_decision() {
    let gateway = Gateway::start(EnrollmentPolicy::Strict, QuotaChanges::default()).await;
    let service = &gateway.service;
    assert_eq!(gateway.enroll(1, "").await, Decision::Pending);
    assert_eq!(gateway.pending_reason(2).await, None);
    // Enrolling over both the mesh and HTTP creates a single request.
    assert!(matches!(gateway.enroll_over_http(1, "").await, Ok(Admission::Waiting(_))));
    let waiting =
        service.enrollment_requests.list(&call(), "acme", "alpha", None, 10).await.unwrap();
    assert_eq!(waiting.value.items.len(), 2);

    let first = public(1).to_string();
    let second = public(2).to_string();
    let approval = Approval { node_id: "unit-1".to_owned(), ..Approval::default() };
    service.enrollment_requests.approve(&call(), "acme", "alpha", &first, approval).await.unwrap();
    let decision = gateway.enroll(1, "").await;
    let Decision::Approved { certificate, formation_secret: Some(_) } = decision else {
        panic!("{decision:?}")
    };
    let Ok(Admission::Enrolled(enrolled)) = gateway.enroll_over_http(1, "").await else {
        panic!("it isn't enrolled over HTTP")
    };
    assert_eq!(certificate.encode(), enrolled.certificate.encoded);

    let reason = "not ours".to_owned();
    service
        .enrollment_requests
        .deny(&call(), "acme", "alpha", &second, reason.clone())
        .await
        .unwrap();
    assert_eq!(gateway.enroll(2, "").await, Decision::Denied { reason });
}

#[tokio::test]
async fn exhausted_token_and_revoked_key_get_the_same_error_as_over_http() {
    let gateway = Gateway::start(EnrollmentPolicy::Controlled, QuotaChanges::default()).await;
    let token = gateway.token().await;
    let decision = gateway.enroll(1, &token).await;
    assert!(matches!(decision, Decision::Approved { .. }), "{decision:?}");
    let error = gateway.enroll_over_http(2, &token).await.map(drop).unwrap_err();
    assert_eq!(error.code, "token_refused");
    assert_eq!(gateway.enroll(2, &token).await, Decision::Denied { reason: error.detail });

    let service = &gateway.service;
    let lost = RevocationRequest::default();
    service.certificates.revoke(&call(), "acme", "alpha", "unit-1", lost).await.unwrap();
    let error = gateway.enroll_over_http(1, &token).await.map(drop).unwrap_err();
    assert_eq!(error.code, "key_revoked");
    assert_eq!(gateway.enroll(1, &token).await, Decision::Revoked { reason: error.detail });
}

#[tokio::test]
async fn enrollment_stays_pending_and_names_the_quota_that_is_exhausted() {
    for quotas in [
        QuotaChanges { max_enrollments_per_hour: Some(1), ..QuotaChanges::default() },
        QuotaChanges { max_peers_per_formation: Some(1), ..QuotaChanges::default() },
    ] {
        let gateway = Gateway::start(EnrollmentPolicy::Open, quotas).await;
        let decision = gateway.enroll(1, "").await;
        assert!(matches!(decision, Decision::Approved { .. }), "{decision:?}");
        let error = gateway.enroll_over_http(2, "").await.map(drop).unwrap_err();
        assert_eq!(error.kind, Kind::TooMany, "{error}");
        assert_eq!(gateway.pending_reason(2).await, Some(error.detail));
    }
}

#[tokio::test]
async fn repeated_invalid_requests_are_rate_limited_and_audited() {
    let gateway = Gateway::start(EnrollmentPolicy::Open, QuotaChanges::default()).await;
    for _ in 0..10 {
        let elsewhere =
            Application { mesh_id: "00000000".to_owned(), ..gateway.application(1, "") };
        let decision = gateway.submit(1, elsewhere).await;
        assert!(matches!(decision, Decision::Denied { .. }), "{decision:?}");
        let late = Application { timestamp_ms: 1, ..gateway.application(1, "") };
        let decision = gateway.submit(1, late).await;
        assert!(matches!(decision, Decision::Denied { .. }), "{decision:?}");
    }
    for _ in 0..5 {
        for why in [EnrollmentError::BadSignature, EnrollmentError::Truncated { field: "tier" }] {
            gateway.handler.refused(&why, Some(address(1)));
        }
    }
    assert_eq!(gateway.enroll(1, "").await, Decision::Pending);
    let decision = gateway.enroll(2, "").await;
    assert!(matches!(decision, Decision::Approved { .. }), "{decision:?}");

    let stopped = CancellationToken::new();
    stopped.cancel();
    gateway.service.rejections.clone().run(stopped).await;
    let written = gateway
        .service
        .audit
        .search(&call(), None, Default::default(), 100)
        .await
        .unwrap()
        .value
        .entries;
    let counts: BTreeMap<_, _> = written
        .iter()
        .filter(|entry| entry.target == "peat/enroll/1 acme/alpha")
        .map(|entry| (entry.result.as_str(), (entry.actor.source.as_str(), entry.count)))
        .collect();
    let expected = [
        ("malformed_request", ("192.0.2.1", 5)),
        ("mesh_id_mismatch", ("192.0.2.1", 10)),
        ("proof_out_of_time", ("192.0.2.1", 10)),
        ("proof_refused", ("192.0.2.1", 5)),
        ("too_many_attempts", ("192.0.2.1", 1)),
    ];
    assert_eq!(counts, BTreeMap::from(expected));
}
