//! Searching the audit log for one formation.

use ed25519_dalek::SigningKey;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{AuditAction, AuditEntry, EnrollmentPolicy, Tier};

use super::super::enrollment::certificates::NewCertificate;
use super::super::enrollment::tokens::NewToken;
use super::*;

/// The actions that [`create_history`] writes to the log, newest first.
const ACTIONS: [AuditAction; 5] = [
    AuditAction::DeleteToken,
    AuditAction::RevokeToken,
    AuditAction::IssueCertificate,
    AuditAction::CreateToken,
    AuditAction::CreateFormation,
];

/// Creates a formation, issues a certificate in it, and creates, revokes and deletes a token.
async fn create_history(service: &Service, app: &str) {
    let formation = new_formation(app, EnrollmentPolicy::Controlled);
    service.formations.create(&call(), "acme", formation).await.unwrap();
    let token = NewToken {
        node_id: None,
        app_id: app.to_owned(),
        label: "drones".to_owned(),
        max_uses: None,
        expires_at: None,
        tier: Tier::Edge,
        permissions: 0,
        certificate_validity_ms: None,
    };
    let token = service.enrollment_tokens.create(&call(), "acme", token).await.unwrap().value.token;
    let certificate = NewCertificate {
        node_id: "drone".to_owned(),
        key: PublicKey(SigningKey::from_bytes(&[1; 32]).verifying_key().to_bytes()),
        tier: Tier::Edge,
        permissions: 0,
        validity_ms: None,
    };
    service.certificates.issue(&call(), "acme", app, certificate).await.unwrap();
    service.enrollment_tokens.revoke(&call(), "acme", token.token_id.as_str()).await.unwrap();
    service.enrollment_tokens.delete(&call(), "acme", token.token_id.as_str()).await.unwrap();
}

/// Pages through a formation's log back to its first entry.
async fn follow(service: &Service, app: &str, limit: usize) -> Vec<AuditEntry> {
    let mut entries = Vec::new();
    let mut before = None;
    loop {
        let page = service
            .audit
            .search(
                &call(),
                Some("acme"),
                Search { app: Some(app.into()), before, ..Search::default() },
                limit,
            )
            .await
            .unwrap()
            .value;
        assert!(page.entries.len() <= limit);
        entries.extend(page.entries);
        before = Some(page.left.end);
        if page.left.is_empty() {
            return entries;
        }
    }
}

#[tokio::test]
async fn formation_log_includes_only_its_own_certificates_and_tokens() {
    let (service, _) = service().await;
    for app in ["alpha", "alphabet", "beta"] {
        create_history(&service, app).await;
    }
    for app in ["alpha", "alphabet", "beta"] {
        let whole = follow(&service, app, 100).await;
        assert_eq!(whole.iter().map(|entry| entry.action).collect::<Vec<_>>(), ACTIONS);
        let target = format!("/acme/{app}");
        assert!(whole.iter().all(|entry| entry.target.contains(&target)), "{whole:?}");
        for limit in [1, 3] {
            assert_eq!(follow(&service, app, limit).await, whole, "in pages of {limit}");
        }
    }
    assert!(follow(&service, "gamma", 100).await.is_empty());
}

#[tokio::test]
async fn count_scans_a_bounded_part_of_the_chain_and_reports_where_to_continue() {
    let (service, _) = service().await;
    for app in ["alpha", "beta"] {
        create_history(&service, app).await;
    }
    let count = async |search, scanned_max| {
        let reply = service.audit.count(&call(), Some("acme"), search, scanned_max).await;
        reply.map(|reply| (reply.value.matches, reply.value.before)).unwrap()
    };
    let all = service.audit.search(&call(), Some("acme"), Search::default(), 100).await.unwrap();
    let last = all.value.entries.len() as u64;
    assert_eq!(count(Search::default(), 1).await, (last, None));
    assert_eq!(count(Search { after: Some(u64::MAX), ..Search::default() }, 1).await, (0, None));

    let alpha = |before| Search { app: Some("alpha".into()), before, ..Search::default() };
    assert_eq!(count(alpha(None), last).await, (5, None));
    // The newest five entries are beta's.
    assert_eq!(count(alpha(None), 7).await, (2, Some(last - 6)));
    assert_eq!(count(alpha(Some(last - 6)), last).await, (3, None));
}
