use std::sync::atomic::Ordering;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_cdc::sinks::credentials::SecretText;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::record::{AuditAction, EnrollmentPolicy, FormationStatus};

use super::*;

pub(super) fn new(app: &str) -> FormationSpec {
    let mut new = new_formation(app, EnrollmentPolicy::Controlled);
    new.static_peers = Some(vec!["node-1@127.0.0.1:4000".to_owned()]);
    new
}

fn with_genesis(app: &str, genesis: &SecretText) -> FormationSpec {
    let mut new = new(app);
    new.genesis = Some(genesis.clone());
    new
}

#[tokio::test]
async fn formation_is_created_with_an_encrypted_genesis_for_its_mesh() {
    let (service, cluster) = service().await;
    let created = service.formations.create(&call(), "acme", new("alpha")).await.unwrap().value;
    assert_eq!(created.status, FormationStatus::Active);
    let snapshot = cluster.read(Consistency::default(), READ_TIMEOUT).await.unwrap();
    let org = org_id("acme").unwrap();
    let app = app_id("alpha").unwrap();
    let sealed = query::genesis(snapshot.reader(), &org, &app).unwrap().unwrap();
    let bound = binding([2; 16], &org, SecretKind::Genesis, "alpha", 1);
    let opened = keyring().open(&bound, &sealed.envelope).await.unwrap();
    let genesis = Genesis::decode(&opened).unwrap();
    assert_eq!(genesis.mesh_id(), created.mesh_id);
    assert_eq!(genesis.mesh_name(), "alpha");
    let exported =
        service.formations.export_credentials(&call(), "acme", "alpha").await.unwrap().value;
    let decoded = STANDARD.decode(exported.credentials.as_bytes()).unwrap();
    let credentials = Credentials::decode(&decoded).unwrap();
    assert_eq!(credentials.mesh_id(), created.mesh_id);
    assert_eq!(credentials.formation_secret(), &genesis.formation_secret());
    assert!(!decoded.windows(32).any(|window| window == genesis.mesh_seed().as_slice()));
}

#[tokio::test]
async fn a_retried_creation_gets_the_first_formation() {
    let (service, cluster) = service().await;
    cluster.loses_responses.store(true, Ordering::Relaxed);
    let lost = service.formations.create(&call_with_key("k"), "acme", new("alpha")).await;
    let lost = lost.unwrap_err();
    assert_eq!((lost.kind, lost.code.as_ref()), (Kind::UnknownOutcome, "unknown_outcome"));
    assert!(lost.detail.contains("Idempotency-Key"));
    cluster.loses_responses.store(false, Ordering::Relaxed);
    let again = service.formations.create(&call_with_key("k"), "acme", new("alpha")).await.unwrap();
    let read = service.formations.get(&call(), "acme", "alpha").await.unwrap();
    assert_eq!(again.value, read.value);
    let other = service.formations.create(&call(), "acme", new("alpha")).await;
    assert_eq!(code_of(other), "already_exists");
}

#[tokio::test]
async fn a_formation_is_suspended_changed_resumed_and_deleted() {
    let (service, _) = service().await;
    let created = service.formations.create(&call(), "acme", new("alpha")).await.unwrap().value;
    let ids = ("acme", "alpha");
    let revision = Some(created.revision);
    let no_peers = || spec(json!({ "static_peers": [] }));
    service.formations.update(&call(), ids, revision, no_peers()).await.unwrap();
    let suspended =
        service.formations.set_status(&call(), ids, None, FormationStatus::Suspended).await;
    let suspended = suspended.unwrap().value;
    assert_eq!(suspended.status, FormationStatus::Suspended);
    assert!(suspended.static_peers.is_empty());
    assert_eq!(suspended.enrollment_policy, EnrollmentPolicy::Controlled);
    let late = service.formations.update(&call(), ids, revision, no_peers()).await;
    assert_eq!(code_of(late), "precondition_failed");
    assert!(
        service
            .presence
            .list_peers(&call(), ("acme", "alpha"), None, 9)
            .await
            .unwrap()
            .value
            .items
            .is_empty()
    );
    service.formations.delete(&call(), "acme", "alpha", None).await.unwrap();
    assert_eq!(
        code_of(service.presence.list_peers(&call(), ("acme", "alpha"), None, 9).await),
        "not_found"
    );
    assert_eq!(
        code_of(service.formations.export_credentials(&call(), "acme", "alpha").await),
        "not_found"
    );
}

#[tokio::test]
async fn malformed_formations_are_rejected_with_a_field_pointer() {
    let (service, _) = service().await;
    for id in ["", "a/b", "_org", "peat", "ä"] {
        let error = service.formations.create(&call(), "acme", new(id)).await.unwrap_err();
        assert_eq!((error.kind, error.pointer.as_deref()), (Kind::Invalid, Some("/app_id")));
    }
    for peer in ["", "host", "host:0", "host:70000", ":1", "a b:1", "name@"] {
        let formation = spec(json!({ "app_id": "alpha", "static_peers": [peer] }));
        let error = service.formations.create(&call(), "acme", formation).await.unwrap_err();
        assert_eq!(error.pointer.as_deref(), Some("/static_peers/0"), "{peer}");
    }
    let error = service.formations.create(&call(), "none", new("alpha")).await.unwrap_err();
    assert_eq!((error.kind, error.code.as_ref()), (Kind::NotFound, "organization_not_found"));
}

/// A genesis created outside the gateway.
fn foreign_genesis() -> Genesis {
    let seed = zeroize::Zeroizing::new([7; 32]);
    Genesis::create("old", peat_gateway_mesh::policy::Policy::Open, 5, seed).unwrap()
}

#[tokio::test]
async fn existing_mesh_is_imported_with_its_genesis() {
    let (service, _) = service().await;
    let genesis = foreign_genesis();
    let given = SecretText::new(STANDARD.encode(&*genesis.encode()));
    let imported = service
        .formations
        .create(&call(), "acme", with_genesis("old", &given))
        .await
        .unwrap()
        .value;
    assert_eq!(imported.mesh_id, genesis.mesh_id());
    let exported =
        service.formations.export_credentials(&call(), "acme", "old").await.unwrap().value;
    let decoded = STANDARD.decode(exported.credentials.as_bytes()).unwrap();
    let credentials = Credentials::decode(&decoded).unwrap();
    assert_eq!(credentials.formation_secret(), &genesis.formation_secret());
    // The same mesh can't be observed twice.
    service.formations.delete(&call(), "acme", "old", None).await.unwrap();
    assert!(service.formations.create(&call(), "acme", with_genesis("old", &given)).await.is_ok());
    let again = service.formations.create(&call(), "acme", with_genesis("old", &given)).await;
    assert_eq!(code_of(again), "already_exists");
}

/// `PENV` version 1 as the earlier gateway stores it, generated by Python's `cryptography` with the key of
/// [`service`].
const STORED_BY_THE_EARLIER_GATEWAY: &str = include_str!("../../../keys/src/golden/genesis_v1.hex");

#[tokio::test]
async fn genesis_encrypted_by_the_earlier_gateway_is_imported() {
    let (service, _) = service().await;
    let blob = hex::decode(STORED_BY_THE_EARLIER_GATEWAY.trim()).unwrap();
    let given = SecretText::new(STANDARD.encode(blob));
    let imported = service.formations.create(&call(), "acme", with_genesis("old", &given)).await;
    assert_eq!(imported.unwrap().value.mesh_id, foreign_genesis().mesh_id());
}

#[tokio::test]
async fn invalid_or_mismatched_genesis_is_rejected_and_not_echoed() {
    let (service, _) = service().await;
    let genesis = foreign_genesis();
    let encoded = STANDARD.encode(&*genesis.encode());
    for (app, given, expected) in [
        ("old", "canary!", "not base64"),
        ("old", "Y2FuYXJ5", "expected at least"),
        ("other", encoded.as_str(), "mesh 'old'"),
        ("old", "UEVOVgEAAA==", "truncated"),
    ] {
        let given = SecretText::new(given);
        let rejected = service.formations.create(&call(), "acme", with_genesis(app, &given)).await;
        let rejected = rejected.unwrap_err();
        assert_eq!(rejected.code, "invalid_genesis");
        assert_eq!(rejected.pointer.as_deref(), Some("/genesis"));
        assert!(rejected.detail.contains(expected), "{expected} in {}", rejected.detail);
        assert!(!rejected.detail.contains("canary"));
    }
}

#[tokio::test]
async fn credentials_are_shown_only_with_their_audit_entry() {
    let (service, cluster) = service().await;
    service.formations.create(&call(), "acme", new("alpha")).await.unwrap();
    service.formations.export_credentials(&call(), "acme", "alpha").await.unwrap();
    let page =
        service.audit.search(&call(), Some("acme"), Search::default(), 1).await.unwrap().value;
    assert_eq!(page.entries[0].action, AuditAction::ExportCredentials);
    assert_eq!(page.entries[0].target, "formation/acme/alpha");
    // A stale read needs no leader, but auditing the export does.
    cluster.has_no_leader.store(true, Ordering::Relaxed);
    let stale =
        Call { consistency: Consistency { stale: true, ..Consistency::default() }, ..call() };
    let rejected = service.formations.export_credentials(&stale, "acme", "alpha").await;
    assert_eq!(rejected.err().unwrap().kind, Kind::Unavailable);
}

/// Runs every sequence of four steps. An emergency used to forget the secret of the devices that hadn't moved yet.
#[tokio::test]
async fn an_emergency_ends_every_accepted_secret_and_lets_its_devices_renew() {
    let org = org_id("acme").unwrap();
    let app = app_id("alpha").unwrap();
    for sequence in 0..5_u32.pow(4) {
        let (service, cluster) = service().await;
        let formations = &service.formations;
        formations.create(&call(), "acme", new("alpha")).await.unwrap();
        // Returns the secrets that admit a device, and those at whose endpoint IDs a device can renew.
        let secrets = async || {
            let snapshot = cluster.read(Consistency::default(), READ_TIMEOUT).await.unwrap();
            let rotation = query::rotation(snapshot.reader(), &org, &app).unwrap();
            let current = formations.export_credentials(&call(), "acme", "alpha").await.unwrap();
            let mut served = vec![STANDARD.decode(&*current.value.shared_key).unwrap()];
            let former = formations.former_geneses(&org, &app).await.unwrap();
            served.extend(former.iter().map(|genesis| genesis.shared_key().to_vec()));
            (served[..=usize::from(rotation.accepts_previous_secret())].to_vec(), served)
        };
        for step in (0..4).map(|position| sequence / 5_u32.pow(position) % 5) {
            if step == 4 {
                drop(formations.finish_rotation(&call(), ("acme", "alpha")).await);
                continue;
            }
            let mut body = peat_gateway_api_types::RotationBody::default();
            let is_emergency = step & 1 != 0;
            let keeps_secret = step & 2 != 0;
            body.emergency = is_emergency;
            body.authority = keeps_secret;
            let (before, _) = secrets().await;
            let started = formations.rotate(&call(), ("acme", "alpha"), body).await;
            assert!(started.is_ok() || !is_emergency, "{sequence}");
            let (accepted, served) = secrets().await;
            assert!(before.iter().all(|secret| served.contains(secret)), "{sequence}");
            if is_emergency {
                assert_eq!(accepted.len(), 1, "{sequence}");
                assert_eq!(before.contains(&accepted[0]), keeps_secret, "{sequence}");
            }
        }
    }
}
