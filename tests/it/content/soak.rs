//! A formation with the default quota outlives any number of short-lived documents.

use std::path::Path;
use std::time::{Duration, Instant};

use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig, Pacing};
use serde_json::json;

use super::{put, with_gateway};
use crate::memory::anonymous_kib;
use crate::support::wait_for;

const DOCUMENTS: u64 = 1_000_000;
/// The device writes this many documents at once, and keeps those of the last eight batches.
const BATCH: u64 = 1000;
/// The run is measured in this many parts.
const PARTS: u64 = 10;
/// How much the peak of the last three parts may exceed that of the three before them, in percent.
const GROWTH_PERCENT_MAX: u64 = 15;

fn directory_kib(path: &Path) -> u64 {
    // Compactions delete files meanwhile.
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let kib = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => directory_kib(&entry.path()),
        found => found.map_or(0, |file| file.len() >> 10),
    };
    entries.map(kib).sum()
}

#[test]
#[ignore = "run by .ci/document-soak"]
fn memory_and_disk_level_off_over_a_million_documents() {
    with_gateway(async |fixture| {
        let api = fixture.cluster.any();
        let node = &fixture.cluster.nodes[0];
        // Otherwise the journal keeps delivered events until it reaches its own quota.
        api.patch("/cluster/settings", &json!({"journal_retention_ms": 0})).await;
        fixture.ok("formation policy set field messages --expire-after 1s --yes");
        let mut config =
            NodeConfig::new("bridge", "field", fixture.credentials.formation_secret().clone());
        config.peers = vec![fixture.gateway.clone()];
        config.pacing = Pacing::Unlimited;
        let device = MeshNode::start(config).await.expect("the device starts");
        let wait_events = async |count: u64| {
            wait_for(&format!("{count} events"), Duration::from_secs(120), || async {
                let metrics = api.get("/metrics").await?.body;
                let line = metrics
                    .lines()
                    .find_map(|line| line.strip_prefix("peat_mesh_changes_journalled_total "));
                line.and_then(|text| text.parse::<u64>().ok())
                    .filter(|found| *found >= count)
                    .ok_or_else(|| format!("{line:?}"))
            })
            .await
        };
        let started = Instant::now();
        let mut peaks = Vec::new();
        for part in 0..PARTS {
            let mut peak = [0, 0];
            for first in
                (part * DOCUMENTS / PARTS..(part + 1) * DOCUMENTS / PARTS).step_by(BATCH as usize)
            {
                let keys = || (first..first + BATCH).map(|number| format!("messages:{number}"));
                keys().for_each(|key| {
                    put(&device, &key, "a message of about the size of a sensor reading")
                });
                let last = format!("messages:{}", first + BATCH - 1);
                wait_for("a batch", Duration::from_secs(120), || fixture.document(&last)).await;
                wait_events((2 * first).saturating_sub(6 * BATCH)).await;
                let dropped = (first.saturating_sub(8 * BATCH)..first.saturating_sub(7 * BATCH))
                    .map(|number| format!("messages:{number}"));
                dropped.for_each(|key| drop(device.write(&Change::DeleteLocally { key })));
                let now = [anonymous_kib(node.pid().unwrap()), directory_kib(&node.data)];
                peak = [0, 1].map(|at| peak[at].max(now[at]));
            }
            let documents = (part + 1) * DOCUMENTS / PARTS;
            let [memory, disk] = peak.map(|kib| kib >> 10);
            println!(
                "{documents} documents after {} s: memory {memory} MiB, disk {disk} MiB",
                started.elapsed().as_secs()
            );
            peaks.push(peak);
        }
        assert_eq!(
            wait_events(2 * DOCUMENTS).await,
            2 * DOCUMENTS,
            "each document is created and expires once"
        );
        fixture.wait_text("/completeness", r#""gap_count":0"#).await;
        for (at, name) in ["memory", "disk"].into_iter().enumerate() {
            let mut thirds =
                peaks.rchunks(3).map(|parts| parts.iter().map(|peak| peak[at]).max().unwrap());
            let last = thirds.next().unwrap();
            let before = thirds.next().unwrap();
            assert!(
                last * 100 <= before * (100 + GROWTH_PERCENT_MAX),
                "{name} grew from {before} to {last} KiB"
            );
        }
    });
}
