use std::cell::Cell;

use peat_gateway_state::{ReadError, Reader, Space};

use super::super::organizations::usage::near_quotas;
use super::*;

/// Counts the rows that are looked up or visited.
struct Counting<'a> {
    inner: &'a dyn Reader,
    rows: Cell<usize>,
}

impl Reader for Counting<'_> {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        self.rows.update(|rows| rows + 1);
        self.inner.look(space, key, see)
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        self.inner.scan(space, start, end, reverse, &mut |key, value| {
            self.rows.update(|rows| rows + 1);
            visit(key, value)
        })
    }
}

/// Returns the warnings, and the number of rows that were read for them.
async fn check(cluster: &Memory) -> (Vec<String>, usize) {
    let snapshot = cluster.read(Consistency::default(), READ_TIMEOUT).await.unwrap();
    let reader = Counting { inner: snapshot.reader(), rows: Cell::new(0) };
    let near = near_quotas(&reader).unwrap();
    (near.iter().map(|one| format!("{} {}", one.org, one.quota)).collect(), reader.rows.get())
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
