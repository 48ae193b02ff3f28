//! Overload: a flooding organization is throttled while other organizations are served, and a slow
//! follower doesn't slow down clients (INV-11).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::json;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::steady::SteadyLoad;
use crate::support::{self, wait_for};

/// The results seen by one organization's writers.
#[derive(Default)]
struct Outcomes {
    accepted: Vec<Duration>,
    rejected: u64,
    without_retry_after: u64,
    other: Vec<String>,
}

impl Outcomes {
    fn add(&mut self, other: Outcomes) {
        self.accepted.extend(other.accepted);
        self.rejected += other.rejected;
        self.without_retry_after += other.without_retry_after;
        self.other.extend(other.other);
    }

    fn median(&mut self) -> Duration {
        self.accepted.sort();
        self.accepted[self.accepted.len() / 2]
    }
}

/// Writes to one organization until stopped, pausing briefly after each 429.
async fn write(api: Api, org: &'static str, running: Arc<AtomicBool>) -> Outcomes {
    let path = format!("/orgs/{org}");
    let mut outcomes = Outcomes::default();
    let mut number = 0;
    while running.load(Ordering::SeqCst) {
        number += 1;
        let body = json!({ "display_name": number.to_string() });
        let began = Instant::now();
        match api.send(Method::PATCH, &path, Some(&body), &[]).await {
            Ok(response) if response.status == 200 => outcomes.accepted.push(began.elapsed()),
            Ok(response) if response.status == 429 => {
                outcomes.rejected += 1;
                outcomes.without_retry_after += u64::from(response.header("retry-after").is_none());
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Ok(response) => outcomes.other.push(format!("{} {}", response.status, response.body)),
            Err(error) => outcomes.other.push(error),
        }
    }
    outcomes
}

/// Runs `count` writers for an organization until `running` is cleared.
async fn writers(
    api: &Api,
    org: &'static str,
    count: usize,
    running: &Arc<AtomicBool>,
) -> Outcomes {
    let tasks: Vec<_> =
        (0..count).map(|_| tokio::spawn(write(api.clone(), org, running.clone()))).collect();
    let mut all = Outcomes::default();
    for task in tasks {
        all.add(task.await.expect("a writer doesn't panic"));
    }
    all
}

#[test]
fn a_flooding_organization_is_throttled_while_another_is_served() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(3);
        cluster.set("PEAT_WRITES_IN_FLIGHT_MAX", "16");
        cluster.set("PEAT_WRITES_WAITING_PER_ORG_MAX", "100");
        cluster.start_all();
        cluster.wait_ready().await;
        let leader = cluster.leader().await;
        let api = cluster.api((leader + 1) % 3);
        for org in ["flood", "quiet"] {
            api.create("/orgs", &json!({ "org_id": org, "display_name": org })).await;
        }
        let run = async |flood: usize, length: Duration| {
            let running = Arc::new(AtomicBool::new(true));
            let stop = async {
                tokio::time::sleep(length).await;
                running.store(false, Ordering::SeqCst);
            };
            let (flood, quiet, ()) = tokio::join!(
                writers(&api, "flood", flood, &running),
                writers(&api, "quiet", 1, &running),
                stop
            );
            (flood, quiet)
        };
        let (_, mut baseline) = run(0, Duration::from_secs(3)).await;
        let (mut flood, mut quiet) = run(200, Duration::from_secs(8)).await;
        println!(
            "quiet alone: {} at a median of {:?}; during the flood: {} at {:?}; flood: {} at {:?}, {} rejected",
            baseline.accepted.len(),
            baseline.median(),
            quiet.accepted.len(),
            quiet.median(),
            flood.accepted.len(),
            flood.median(),
            flood.rejected,
        );
        assert!(quiet.rejected == 0 && quiet.other.is_empty(), "{:?}", quiet.other);
        assert!(flood.other.is_empty(), "{:?}", flood.other);
        assert!(flood.rejected > 0, "200 writers exceed 12 permits plus 100 queue slots");
        assert_eq!(flood.without_retry_after, 0);
        assert!(!flood.accepted.is_empty(), "the flood gets the remaining capacity");
        // The flood's writes wait in their organization's queue, which the quiet organization bypasses.
        assert!(
            quiet.median() * 2 < flood.median(),
            "quiet {:?}, flood {:?}",
            quiet.median(),
            flood.median()
        );
        let metrics = api.get("/metrics").await.expect("metrics").body;
        assert!(!metrics.contains("peat_writes_refused_total{reason=\"share\"} 0"), "{metrics}");
    });
}

/// Returns a process's resident memory, in KiB.
fn resident_kib(process: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).expect("it runs");
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).expect("a resident size");
    line.split_whitespace().nth(1).and_then(|kib| kib.parse().ok()).expect("a number")
}

/// Maximum growth of the leader's memory while a follower is frozen, in KiB. Replication buffers account for
/// a few MiB; the rest is the store's caches filling up.
const GROWTH_KIB_MAX: u64 = 200 << 10;

#[test]
fn a_frozen_follower_slows_neither_the_others_nor_fills_the_leaders_memory() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let leader = cluster.leader().await;
        let frozen = (leader + 1) % 3;
        let others: Vec<_> =
            (0..3).filter(|index| *index != frozen).map(|index| cluster.nodes[index].url()).collect();
        let steady = SteadyLoad::start(&others, 16).await;
        steady.wait_progress(500).await;
        let rate = async |seconds: u64| {
            let before = steady.acknowledged();
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            (steady.acknowledged() - before) / seconds
        };
        let with_all = rate(5).await;
        let before = resident_kib(cluster.nodes[leader].pid().expect("the leader runs"));
        cluster.nodes[frozen].freeze();
        steady.reset_gap();
        let with_two = rate(12).await;
        let gap = steady.longest_gap();
        let after = resident_kib(cluster.nodes[leader].pid().expect("the leader runs"));
        println!(
            "writes/s with all {with_all}, with one frozen {with_two}, longest gap {gap:?}; the leader \
             went from {before} to {after} KiB"
        );
        steady.check("one follower is frozen");
        // A busy machine may halve the rate. A leader that waited for the frozen follower would write nothing.
        assert!(with_two * 3 > with_all, "{with_two} of {with_all} writes/s");
        assert!(after < before + GROWTH_KIB_MAX, "{before} KiB grew to {after} KiB");
        cluster.nodes[frozen].thaw();
        steady.finish(&cluster.any()).await;
        wait_for("the frozen node", Duration::from_secs(60), || async {
            let response = cluster.api(frozen).get("/readyz").await?;
            if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
        cluster.wait_equal().await;
        cluster.nodes[frozen].stop();
    });
}
