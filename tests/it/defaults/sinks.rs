//! A sink with default settings misses nothing silently, and gets nothing that was deleted before it existed.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};

use crate::support::site::{Device, Site, TIMEOUT, run};
use crate::support::{deliveries, wait_for};

fn events(site: &Site, sink: &str) -> Vec<Value> {
    let lines = deliveries::file_lines(&site.cluster.sinks.join("acme").join(sink));
    lines.iter().map(|line| serde_json::from_slice(line).expect("an event")).collect()
}

/// Waits until an event of a sink contains a text, and returns all its events.
async fn delivered(site: &Site, sink: &str, text: &str) -> Vec<Value> {
    wait_for(&format!("{text} in {sink}"), TIMEOUT, || {
        let all = events(site, sink);
        let is_there = all.iter().any(|event| event.to_string().contains(text));
        std::future::ready(if is_there { Ok(all) } else { Err(all) })
    })
    .await
}

/// Has a device change a document, and waits for that.
async fn write(site: &Site, device: &mut Device, key: &str, day: &str) {
    device.write(key, day);
    site.until(&format!("document get field {key}"), |found| found["content"]["day"] == day).await;
}

fn create(site: &Site, sink: &str) {
    site.json(&format!("sink create --name {sink} --file {sink} --payload state"));
}

#[test]
fn a_paused_sink_holds_its_events_beyond_the_journals_retention() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.operator.run("peat-gateway cluster settings --journal-retention-ms 0");
        let mut device = site.join("unit", "");
        // A sink that starts after the first change makes the trimmer show that it has run.
        create(&site, "early");
        site.json("sink pause early");
        write(&site, &mut device, "orders:1", "FIRST").await;
        site.json("sink create --name out --file out --payload state --from-now");
        site.json("sink pause out");
        let days = ["mon", "tue", "wed", "thu", "fri"];
        for day in days {
            write(&site, &mut device, "orders:1", day).await;
        }
        site.operator.run("peat-gateway sink delete early --org acme");
        wait_for("a trim", TIMEOUT, || async {
            let journal = site.cluster.any().get("/orgs/acme/journal").await?.body;
            if journal.contains("FIRST") { Err(journal) } else { Ok(()) }
        })
        .await;

        site.json("sink resume out");
        let all = delivered(&site, "out", "fri").await;
        assert_eq!(Vec::from_iter(all.iter().map(|event| &event["after"]["day"])), days);
        assert_eq!(site.json("sink status out")["warnings"], json!([]));
    });
}

#[test]
fn a_forced_trim_is_announced_stays_visible_and_loses_no_deletion() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.json("formation create other");
        create(&site, "out");
        let mut unit = site.join("unit", "");
        write(&site, &mut unit, "orders:gone", "mon").await;
        delivered(&site, "out", "orders:gone").await;
        site.json("sink pause out");
        site.operator.run("peat-gateway formation delete field --send-deletions --yes --org acme");
        site.json("formation create field");
        site.operator.run("peat-gateway org update acme --max-journal-bytes 1MiB");

        let mut scout = site.join("scout", "");
        let mut warned = Vec::new();
        for number in 0..40 {
            let day = format!("{number}{}", "x".repeat(20_000));
            write(&site, &mut scout, "orders:new", &day).await;
            warned.push(site.json("sink status out")["warnings"].to_string());
        }
        site.until("sink status out", |status| status.to_string().contains("were trimmed")).await;
        assert!(warned.iter().any(|one| one.contains("will be trimmed")), "{warned:?}");

        site.json("sink resume out");
        let all = delivered(&site, "out", "orders:new").await;
        let last = all.iter().rfind(|event| event["document_id"] == "orders:gone").unwrap();
        assert_eq!(last["reason"], "formation_deleted");
        site.until("sink status out", |status| status.to_string().contains("--dismiss")).await;
        site.operator.run("peat-gateway sink backfill out --dismiss --org acme");
        site.until("sink status out", |status| status["warnings"] == json!([])).await;
    });
}

#[test]
fn a_new_sink_starts_with_the_documents_but_not_those_of_a_deleted_formation() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        create(&site, "owed");
        site.json("sink pause owed");
        write(&site, &mut site.join("unit", ""), "orders:old", "SECRET").await;
        site.operator.run("peat-gateway formation delete field --yes --org acme");
        let journal = site.cluster.any().read("/orgs/acme/journal").await.to_string();
        assert!(!journal.contains("SECRET"), "{journal}");

        site.json("formation create field");
        let mut scout = site.join("scout", "");
        write(&site, &mut scout, "orders:1", "mon").await;
        // The gateway publishes the device's certificate as a document.
        site.until("document list field", |all| all.as_array().is_some_and(|all| all.len() == 2))
            .await;
        let notes = site.cli("sink create --org acme --name new --file new").failed(0);
        assert!(notes.contains("current documents (2)"), "{notes}");
        site.json("sink create --name earliest --file earliest --from-earliest");
        site.json("sink create --name now --file now --from-now");
        write(&site, &mut scout, "orders:2", "tue").await;
        for (sink, has_first) in [("new", true), ("earliest", true), ("now", false)] {
            let all = Value::from(delivered(&site, sink, "orders:2").await).to_string();
            assert_eq!(
                (all.contains("orders:1"), all.contains("SECRET")),
                (has_first, false),
                "{sink}"
            );
        }
        site.json("sink resume owed");
        delivered(&site, "owed", "SECRET").await;
    });
}

#[test]
fn a_file_sink_repairs_a_lost_disk_but_not_what_a_shipper_has_removed() {
    run(async || {
        let mut site = Site::start(3, Vec::new()).await;
        create(&site, "out");
        let mut device = site.join("unit", "");
        write(&site, &mut device, "orders:1", "mon").await;
        delivered(&site, "out", "orders:1").await;
        site.until("sink status out", |status| status["behind_events"] == 0).await;

        // A worker checks its destination before it delivers, so the next event shows that it has found no loss.
        deliveries::sink_files(&site.cluster.sinks)
            .iter()
            .for_each(|file| fs::remove_file(file).unwrap());
        site.fail_over().await;
        write(&site, &mut device, "orders:2", "tue").await;
        let keys = |all: Vec<Value>| {
            BTreeSet::from_iter(all.iter().map(|event| event["document_id"].to_string()))
        };
        assert_eq!(keys(delivered(&site, "out", "orders:2").await).len(), 1);
        site.until("sink status out", |status| status["behind_events"] == 0).await;

        fs::remove_dir_all(&site.cluster.sinks).unwrap();
        fs::create_dir(&site.cluster.sinks).unwrap();
        delivered(&site, "out", "orders:1").await;
        delivered(&site, "out", "orders:2").await;
    });
}
