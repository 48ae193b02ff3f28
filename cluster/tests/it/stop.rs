//! Leadership transfers and graceful stops while all nodes are proposing. No outcome may be unknown.

#![expect(clippy::print_stdout, reason = "the duration of a change belongs in the test output")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::support::{Cluster, has, wait, write};
use peat_gateway_cluster::Handle;

/// Proposers per node.
const PROPOSERS: usize = 16;

/// Starts three nodes with a long election timeout. A disk that stalls for a second, as after a
/// build, must not cause an election here: a node that can't persist its vote can't report a
/// proposal's outcome.
async fn long_timeout_cluster() -> Cluster {
    Cluster::of_three_with(|config| {
        config.timing.election_timeout_min = Duration::from_secs(3);
        config.timing.election_timeout_max = Duration::from_secs(5);
    })
    .await
}

/// Tasks that create organizations through their node until they are stopped.
struct Proposers {
    running: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    tasks: Vec<tokio::task::JoinHandle<Vec<String>>>,
}

impl Proposers {
    fn start(handles: &[Handle], name: &str) -> Self {
        let running = Arc::new(AtomicBool::new(true));
        let done = Arc::new(AtomicU64::new(0));
        let tasks = handles
            .iter()
            .enumerate()
            .flat_map(|(node, handle)| (0..PROPOSERS).map(move |number| (node, handle, number)))
            .map(|(node, handle, number)| {
                let running = running.clone();
                let done = done.clone();
                let handle = handle.clone();
                let name = format!("{name}-{node}-{number}");
                tokio::spawn(async move {
                    let mut created = Vec::new();
                    while running.load(Ordering::SeqCst) {
                        let name = format!("{name}-{}", created.len());
                        // No error is allowed, not even `Unavailable`: the node waits for the next
                        // leader automatically.
                        write(&handle, &name).await.unwrap();
                        done.fetch_add(1, Ordering::SeqCst);
                        created.push(name);
                    }
                    created
                })
            })
            .collect();
        Self { running, done, tasks }
    }

    async fn keep_running(&self, more: u64) {
        let target = self.done.load(Ordering::SeqCst) + more;
        wait("proposals are committed", || {
            let done = self.done.load(Ordering::SeqCst);
            if done >= target { Ok(()) } else { Err(format!("{done} of {target}")) }
        })
        .await;
    }

    async fn finish(self) -> Vec<String> {
        self.running.store(false, Ordering::SeqCst);
        let mut all = Vec::new();
        for task in self.tasks {
            all.extend(task.await.unwrap());
        }
        all
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_leadership_transfers_fail_no_proposal() {
    let cluster = long_timeout_cluster().await;
    let proposers = Proposers::start(&cluster.running(), "org");
    for round in 0..10 {
        proposers.keep_running(200).await;
        let leader = cluster.leader().await;
        let began = Instant::now();
        cluster.nodes[leader].as_ref().unwrap().transfer_leadership().await;
        let transfer_time = began.elapsed();
        proposers.keep_running(1).await;
        println!(
            "round {round}: transferred after {transfer_time:?}, first commit {:?}",
            began.elapsed()
        );
        wait("another node leads", || match cluster.handle(leader).leader() {
            Some(node) if node != cluster.handle(leader).node_id() => Ok(()),
            other => Err(other),
        })
        .await;
    }
    let all = proposers.finish().await;
    cluster.wait_agreement().await;
    let view = cluster.handle(0).local_view();
    assert!(all.iter().all(|name| has(&view, name)));
    println!("{} proposals", all.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_leader_completes_forwarded_proposals_with_no_unknown_outcome() {
    for round in 0..3 {
        let mut cluster = long_timeout_cluster().await;
        let leader = cluster.leader().await;
        let others: Vec<_> = (0..3)
            .filter(|node_index| *node_index != leader)
            .map(|node_index| cluster.handle(node_index))
            .collect();
        let proposers = Proposers::start(&others, &format!("org{round}"));
        proposers.keep_running(300).await;
        let began = Instant::now();
        cluster.stop(leader).await;
        println!("round {round}: the leader stopped in {:?}", began.elapsed());
        proposers.keep_running(300).await;
        let all = proposers.finish().await;
        cluster.wait_agreement().await;
        let view = others[0].local_view();
        assert!(all.iter().all(|name| has(&view, name)));
    }
}
