//! Service tests that run the real `apply`, without consensus.

mod audit;
mod enrollment;
mod events;
mod fips_keys;
mod formations;
mod keys;
mod paging;
mod presence;
mod quotas;
mod sinks;

use std::sync::Arc;

use peat_gateway_api_types::{FormationSpec, Policy};
use peat_gateway_cluster::Consistency;
use peat_gateway_keys::{Kek, Keyring};
use peat_gateway_state::command::{Idempotency, QuotaChanges};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::EnrollmentPolicy;
use peat_gateway_state::{Command, query};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::audit::search::Search;
use super::documents::ReadOptions;
use super::documents::listing::{ListingPage, Selection};
use super::memory::Memory;
use super::store::Store;
use super::*;

/// Returns a service on a new cluster that contains the organization `acme`.
async fn service() -> (Service, Arc<Memory>) {
    let cluster = Arc::new(Memory::start());
    let service = Service::over(cluster.clone(), keyring(), Settings::default());
    let quotas = QuotaChanges::default();
    service.organizations.create(&call(), "acme", "Acme".to_owned(), quotas).await.unwrap();
    (service, cluster)
}

/// Returns the spec of a request with this body.
fn spec<T: DeserializeOwned>(body: Value) -> T {
    serde_json::from_value(body).unwrap()
}

pub(crate) fn new_formation(app: &str, policy: EnrollmentPolicy) -> FormationSpec {
    spec(json!({ "app_id": app, "enrollment_policy": Policy::from(policy) }))
}

fn keyring() -> Keyring {
    Keyring::local(Kek::from_bytes(&[9; 32]))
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

fn call_with_key(key: &str) -> Call {
    let request_digest = Hash32([5; 32]);
    let idempotency = Some(Idempotency { key: key.to_owned(), request_digest });
    Call { idempotency, ..call() }
}

fn code_of<T>(result: Result<T, Error>) -> String {
    result.map(drop).unwrap_err().code.into_owned()
}

#[tokio::test]
async fn organization_is_created_read_updated_and_deleted() {
    let (service, _) = service().await;
    let created = service.organizations.get(&call(), "acme").await.unwrap();
    assert_eq!(created.value.display_name, "Acme");
    assert_eq!(created.value.quotas.max_formations, 10);
    let quotas = QuotaChanges { max_formations: Some(1), ..QuotaChanges::default() };
    let revision = Some(created.value.revision);
    let changed =
        service.organizations.update(&call(), "acme", revision, None, quotas).await.unwrap();
    assert_eq!(changed.value.quotas.max_formations, 1);
    assert_eq!(changed.value.quotas.max_cdc_sinks, 5);
    assert!(changed.index > created.value.revision);
    let stale = service.organizations.delete(&call(), "acme", revision).await;
    assert_eq!(code_of(stale), "precondition_failed");
    service.organizations.delete(&call(), "acme", None).await.unwrap();
    assert_eq!(code_of(service.organizations.get(&call(), "acme").await), "not_found");
    // The audit chain outlives the organization. An organization that never existed has no chain.
    let report = service.audit.verify(&call(), Some("acme")).await.unwrap().value;
    assert!(matches!(report, query::AuditVerdict::Intact(head) if head.number >= 4), "{report:?}");
    assert_eq!(code_of(service.audit.verify(&call(), Some("other")).await), "not_found");
}

#[tokio::test]
async fn listings_are_paginated() {
    let (service, _) = service().await;
    for id in ["b", "c", "d"] {
        let quotas = QuotaChanges::default();
        service.organizations.create(&call(), id, id.to_owned(), quotas).await.unwrap();
    }
    let first = service.organizations.list(&call(), None, 2).await.unwrap().value;
    let ids: Vec<_> = first.items.iter().map(|found| found.org_id.as_str()).collect();
    assert_eq!((ids, first.more), (vec!["acme", "b"], true));
    let rest = service.organizations.list(&call(), Some("b"), 2).await.unwrap().value;
    let ids: Vec<_> = rest.items.iter().map(|found| found.org_id.as_str()).collect();
    assert_eq!((ids, rest.more), (vec!["c", "d"], false));
}

#[tokio::test]
async fn every_operation_denies_anonymous_callers() {
    let (service, _) = service().await;
    let anonymous = Call { caller: Caller::Anonymous, ..call() };
    let codes = [
        code_of(service.organizations.list(&anonymous, None, 1).await),
        code_of(service.organizations.get(&anonymous, "acme").await),
        code_of(service.organizations.delete(&anonymous, "acme", None).await),
        code_of(service.formations.list(&anonymous, "acme", None, 1).await),
        code_of(service.formations.export_credentials(&anonymous, "acme", "alpha").await),
        code_of(service.formations.delete(&anonymous, "acme", "alpha", None).await),
        code_of(service.presence.list_peers(&anonymous, ("acme", "alpha"), None, 9).await),
        code_of(
            service
                .documents
                .list(
                    &anonymous,
                    ("acme", "alpha"),
                    Selection::default(),
                    ListingPage { limit: 1, cursor: None, counts_keys: true },
                )
                .await,
        ),
        code_of(
            service.documents.get(&anonymous, "acme", "alpha", "a:b", ReadOptions::default()).await,
        ),
        code_of(service.sinks.list(&anonymous, "acme", None, 1).await),
        code_of(service.sinks.progress(&anonymous, "acme", "x").await),
        code_of(service.journal.read(&anonymous, "acme", 0, 1).await),
        code_of(service.journal.follow(&anonymous, "acme", None).await),
        code_of(service.audit.search(&anonymous, Some("acme"), Search::default(), 1).await),
        code_of(
            service.audit.search_rejected_devices(&anonymous, "acme", Search::default(), 1).await,
        ),
        code_of(service.audit.search(&anonymous, None, Default::default(), 1).await),
        code_of(service.audit.verify(&anonymous, Some("acme")).await),
        code_of(service.settings.get(&anonymous).await),
        code_of(service.status.cluster(&anonymous).await),
    ];
    assert!(codes.iter().all(|code| code == "unauthenticated"), "{codes:?}");
    assert!(service.organizations.get(&call(), "acme").await.is_ok());
}

#[tokio::test]
async fn read_meets_the_requested_consistency_or_fails() {
    let (service, cluster) = service().await;
    let index = service.status.applied_index();
    let demanding = |min_index| Call {
        consistency: Consistency { min_index, ..Consistency::default() },
        ..call()
    };
    assert_eq!(service.organizations.get(&demanding(index), "acme").await.unwrap().index, index);
    let behind = service.organizations.get(&demanding(index + 1), "acme").await.unwrap_err();
    assert_eq!((behind.kind, behind.code.as_ref()), (Kind::Unavailable, "behind"));
    cluster.has_no_leader.store(true, std::sync::atomic::Ordering::Relaxed);
    assert_eq!(code_of(service.organizations.get(&call(), "acme").await), "unavailable");
    let stale = Consistency { stale: true, ..Consistency::default() };
    let stale = Call { consistency: stale, ..call() };
    assert!(service.organizations.get(&stale, "acme").await.is_ok());
}
