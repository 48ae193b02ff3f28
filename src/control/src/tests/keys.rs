use peat_gateway_keys::KeySource;
use peat_gateway_keys::check::{KEY_CHECK_TEXT, key_check_binding};
use peat_gateway_state::command::ReportKeys;

use super::*;

fn kek(byte: u8) -> KeySource {
    KeySource::Local(Kek::from_bytes(&[byte; 32]))
}

/// Starts a cluster whose only node has these keys, with the last one active.
async fn cluster(keys: Vec<KeySource>) -> (Service, Arc<Memory>) {
    let ring = Keyring::new(keys);
    let names = ring.key_names();
    let old = names.last().unwrap();
    let key_check = ring.seal_with(old, &key_check_binding([2; 16]), KEY_CHECK_TEXT).await.unwrap();
    ring.activate(&key_check);
    let cluster = Arc::new(Memory::start_with(key_check));
    let service = Service::over(cluster.clone(), ring, Settings::default());
    let report = ReportKeys { node: cluster.node_id(), keys: names };
    Store::new(cluster.clone()).propose(&call(), Command::ReportKeys(report)).await.unwrap();
    (service, cluster)
}

#[tokio::test]
async fn rotation_activates_the_configured_key_and_reports_it() {
    let (service, _) = cluster(vec![kek(2), kek(1)]).await;
    let before = service.keys.status(&call()).await.unwrap().value;
    assert_ne!(before.sealing, before.configured);
    let begun = service.keys.rotate(&call(), 50).await.unwrap().value;
    assert_eq!((&begun.key, begun.rows_per_second), (&before.configured, 50));
    let after = service.keys.status(&call()).await.unwrap().value;
    assert_eq!(after.sealing, before.configured);
    assert!(after.rewrap.is_some_and(|rewrap| rewrap.finished_at.is_none()));
    // A second request returns the rotation in progress instead of starting another.
    assert_eq!(service.keys.rotate(&call(), 70).await.unwrap().value, begun);
}

#[tokio::test]
async fn active_key_without_versions_is_not_rotated() {
    let (service, _) = cluster(vec![kek(1)]).await;
    let rejected = service.keys.rotate(&call(), 50).await.unwrap_err();
    assert_eq!((rejected.kind, rejected.code.as_ref()), (Kind::Conflict, "key_has_no_versions"));
    assert!(rejected.detail.contains("PEAT_KEK_PREVIOUS"), "{}", rejected.detail);
    assert!(service.keys.rewrap(&call(), 50).await.is_ok());
}

#[tokio::test]
async fn key_that_a_member_lacks_is_not_activated() {
    let (service, cluster) = cluster(vec![kek(2), kek(1)]).await;
    let old = service.keys.status(&call()).await.unwrap().value.sealing;
    let report = ReportKeys { node: cluster.node_id(), keys: vec![old.clone()] };
    Store::new(cluster).propose(&call(), Command::ReportKeys(report)).await.unwrap();
    let rejected = service.keys.rotate(&call(), 50).await.unwrap_err();
    assert_eq!(rejected.code, "key_missing");
    assert_eq!(service.keys.status(&call()).await.unwrap().value.sealing, old);
}

#[tokio::test]
async fn keys_in_use_are_counted() {
    let (service, _) = cluster(vec![kek(2), kek(1)]).await;
    let sealing = service.keys.status(&call()).await.unwrap().value.sealing;
    let quotas = QuotaChanges::default();
    service.organizations.create(&call(), "acme", "Acme".to_owned(), quotas).await.unwrap();
    for app_id in ["a", "b"] {
        let new = new_formation(app_id, EnrollmentPolicy::Open);
        service.formations.create(&call(), "acme", new).await.unwrap();
    }
    let counted = service.keys.usage(&call()).await.unwrap().value;
    assert_eq!(counted.into_iter().collect::<Vec<_>>(), [(sealing, 2)]);
}
