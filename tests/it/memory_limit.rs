//! Devices send large documents to a node whose memory is limited by a control group, as in a pod (ADR 0047).

use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::device_fleet::{DeviceFleet, FORMATION};
use crate::support::{self, not_run, wait_for};

const TIMEOUT: Duration = Duration::from_secs(600);
/// The chart's default limit.
const LIMIT_BYTES: u64 = 2 << 30;

/// A control group with a memory limit and no swap.
struct MemoryGroup(PathBuf);

impl MemoryGroup {
    fn create() -> std::io::Result<Self> {
        let name = format!("peat-gateway-test-{}", std::process::id());
        let (root, limit, no_swap) = if Path::new("/sys/fs/cgroup/memory").exists() {
            ("/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.swappiness")
        } else {
            ("/sys/fs/cgroup", "memory.max", "memory.swap.max")
        };
        let group = Self(Path::new(root).join(name));
        std::fs::create_dir(&group.0)?;
        std::fs::write(group.0.join(limit), LIMIT_BYTES.to_string())?;
        std::fs::write(group.0.join(no_swap), "0")?;
        Ok(group)
    }

    /// Returns the prefix that runs a command in the group.
    fn enter(&self) -> Vec<String> {
        let script = r#"echo $$ > "$0/cgroup.procs" && exec "$@""#;
        ["sh", "-c", script, &self.0.display().to_string()].map(str::to_owned).into()
    }
}

impl Drop for MemoryGroup {
    fn drop(&mut self) {
        std::fs::remove_dir(&self.0).ok();
    }
}

/// Each formation's device sends its documents at once, and each formation has a sink with the payload `state`.
fn survives(formations: usize, documents: usize, document_bytes: usize) {
    let group = match MemoryGroup::create() {
        Ok(group) => group,
        Err(error) => return not_run("a memory limit", &format!("no control group: {error}")),
    };
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        cluster.nodes[0].wrapper = group.enter();
        cluster.start_all();
        cluster.nodes[0].wait_logged("cgroup limit").await;
        let api = cluster.any();
        let mut fleets = Vec::new();
        for org in (0..formations).map(|number| format!("org-{number}")) {
            let fleet = DeviceFleet::start_named(&api, &org, 1, 0, 1).await;
            let sink = json!({ "sink_type": { "File": { "name": "events" } }, "payload": "state" });
            let sink = api.create(&format!("/orgs/{org}/sinks"), &sink).await;
            fleets.push((org, fleet, sink["sink_id"].as_str().expect("an ID").to_owned()));
        }
        let mut content = vec![0; document_bytes / 4 * 3];
        fastrand::Rng::with_seed(1).fill(&mut content);
        let content = STANDARD.encode(content);
        // All devices have their backlog before the node reads any of it.
        cluster.nodes[0].stop();
        for (_, fleet, _) in &fleets {
            (0..documents)
                .for_each(|number| fleet.put(&format!("scans:{number}"), content.as_str()));
        }
        cluster.start_all();
        let pid = cluster.nodes[0].pid().expect("the node runs");
        let peak_kib = std::cell::Cell::new(0);
        for (org, _, sink) in &fleets {
            wait_for(&format!("the documents of {org} to be delivered"), TIMEOUT, || async {
                // This panics once the kernel has killed the node.
                peak_kib.set(peak_kib.get().max(crate::memory::anonymous_kib(pid)));
                let formation =
                    api.get_json(&format!("/orgs/{org}/formations/{FORMATION}")).await?;
                let status = api.get_json(&format!("/orgs/{org}/sinks/{sink}/status")).await?;
                let is_done = formation["documents"] == documents && status["behind_events"] == 0;
                if is_done { Ok(()) } else { Err(format!("{formation} {status}")) }
            })
            .await;
        }
        println!("the node's peak was {} MiB", peak_kib.get() >> 10);
    });
}

#[test]
fn eight_devices_with_8_mib_documents_stay_within_the_memory_limit() {
    survives(8, 8, 8 << 20);
}

#[test]
fn eighty_devices_with_8_mib_documents_stay_within_the_memory_limit() {
    survives(80, 1, 8 << 20);
}
