//! Reads are audited without one write per read.

use reqwest::Method;
use serde_json::Value;

use super::{column, play};
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;

const READS: u64 = 40;

#[test]
fn reads_work_without_a_quorum_and_are_counted_in_the_log_afterwards() {
    play(Cluster::prepare(3), async |mut office| {
        let field = DeviceFleet::start(&office.any, 1, 0, 1).await;
        field.put("orders:1", "packed");
        let bearer = format!("Bearer {}", office.token("document-reader").await);
        office.until("/orgs/acme/formations/field/documents", |found| found[0].is_object()).await;
        office.cluster.wait_equal().await;
        let api = office.cluster.api(0);
        let read = async |path: &str| {
            let path = format!("/orgs/acme/{path}?consistency=stale");
            let answer = api
                .send(Method::GET, &path, None, &[("authorization", &bearer)])
                .await
                .expect("a response");
            assert!(answer.body.contains("packed"), "{answer:?}");
        };
        let document = "formations/field/documents/orders:1";
        office.cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
        for _ in 0..READS {
            read(document).await;
        }
        read("journal").await;
        office.cluster.start_all();
        office.cluster.wait_ready().await;
        office.entry("actor=document-reader&action=read_journal").await;
        office.entry("action=export_credentials&actor=admin").await;

        // A repeated read is recorded after a minute, or when the node shuts down gracefully.
        read(document).await;
        office.cluster.nodes[0].stop();
        let search = "/orgs/acme/audit?actor=document-reader&action=read_document&target=document/acme/field/orders:1";
        let counts = column(&office.any.read(search).await, "count");
        assert_eq!(counts.iter().filter_map(Value::as_u64).sum::<u64>(), READS + 1);
        assert!(counts.len() <= 3, "{counts:?}");
    });
}
