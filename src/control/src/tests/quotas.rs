use std::sync::atomic::Ordering;

use super::super::organizations::usage::near_quotas;
use super::*;

/// Returns the warnings, and the number of rows that were read for them.
async fn check(cluster: &Memory) -> (Vec<String>, u64) {
    let snapshot = cluster.read(Consistency::default(), READ_TIMEOUT).await.unwrap();
    cluster.rows_read.store(0, Ordering::Relaxed);
    let near = near_quotas(snapshot.reader()).unwrap();
    let rows = cluster.rows_read.load(Ordering::Relaxed);
    (near.iter().map(|one| format!("{} {}", one.org, one.quota)).collect(), rows)
}

#[tokio::test]
async fn unused_organizations_add_nothing_to_the_cost_of_quota_warnings() {
    let (service, cluster) = service().await;
    let create = async |id: &str| {
        let quotas = QuotaChanges {
            max_formations: Some(1),
            max_cdc_sinks: Some(1),
            ..QuotaChanges::default()
        };
        service.organizations.create(&call(), id, id.to_owned(), quotas).await.unwrap();
    };
    for id in ["both", "formation", "sink"] {
        create(id).await;
        if id != "sink" {
            service.formations.create(&call(), id, formations::new("alpha")).await.unwrap();
        }
        if id != "formation" {
            let sink = sinks::webhook("https://example.com/hook", None);
            service.sinks.create(&call(), id, sink).await.unwrap();
        }
    }
    let before = check(&cluster).await;
    assert_eq!(
        before.0,
        [
            "both max_formations",
            "both max_cdc_sinks",
            "formation max_formations",
            "sink max_cdc_sinks"
        ]
    );

    for number in 0..20 {
        create(&format!("empty-{number}")).await;
    }
    assert_eq!(check(&cluster).await, before);
}
