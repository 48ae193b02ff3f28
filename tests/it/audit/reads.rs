//! Reads are audited without one write per read.

use reqwest::Method;
use serde_json::Value;

use super::{column, run_scenario};
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;

const READS: u64 = 40;

#[test]
fn reads_work_without_a_quorum_and_are_counted_in_the_log_afterwards() {
    run_scenario(Cluster::prepare(3), async |mut fixture| {
        let field = DeviceFleet::start(&fixture.any, 1, 0, 1).await;
        field.put("orders:1", "packed");
        let bearer = format!("Bearer {}", fixture.token("document-reader").await);
        fixture.until("/orgs/acme/formations/field/documents", |found| found[0].is_object()).await;
        fixture.cluster.wait_equal().await;
        let api = fixture.cluster.api(0);
        let read = async |path: &str| {
            let path = format!("/orgs/acme/{path}?consistency=stale");
            let response = api
                .send(Method::GET, &path, None, &[("authorization", &bearer)])
                .await
                .expect("a response");
            assert!(response.body.contains("packed"), "{response:?}");
        };
        let document = "formations/field/documents/orders:1";
        fixture.cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
        for _ in 0..READS {
            read(document).await;
        }
        read("journal").await;
        fixture.cluster.start_all();
        fixture.cluster.wait_ready().await;
        fixture.entry("actor=document-reader&action=read_journal").await;
        fixture.entry("action=export_credentials&actor=admin").await;

        // A repeated read is recorded after a minute, or when the node shuts down gracefully.
        read(document).await;
        fixture.cluster.nodes[0].stop();
        let search = "/orgs/acme/audit?actor=document-reader&action=read_document&target=document/acme/field/orders:1";
        let counts = column(&fixture.any.read(search).await, "count");
        assert_eq!(counts.iter().filter_map(Value::as_u64).sum::<u64>(), READS + 1);
        assert!(counts.len() <= 3, "{counts:?}");
    });
}
