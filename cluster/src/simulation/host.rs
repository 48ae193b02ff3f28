//! One simulated host: its data directory, its node, and the clients' jobs for that node.

use std::cell::RefCell;
use std::future::{Future, pending};
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::{Notify, mpsc};

use super::disk;
use super::history::History;
use super::leader_work;
use crate::config::{ClusterConfig, StorageLimits, Timing, WriteLimits};
use crate::error::StartError;
use crate::handle::Handle;
use crate::membership::MembershipConfig;
use crate::node::Node;

/// Maximum number of jobs queued for a host's runtime. Further jobs are dropped.
const JOBS_MAX: usize = 4_096;

/// A client's work, which runs alongside the node as the gateway's API would.
pub(super) type Job = Pin<Box<dyn Future<Output = ()>>>;

/// The state of a host, shared between the driver and the host's software.
pub(super) struct Host {
    pub(super) host_index: usize,
    pub(super) name: String,
    pub(super) config: ClusterConfig,
    /// Number of times that the host's node was restarted or replaced.
    pub(super) starts: u64,
    pub(super) running: Option<Running>,
    /// Why the host's node failed to start or exited on its own.
    pub(super) failed: Option<String>,
    /// The host's node has stopped on request.
    pub(super) stopped: bool,
    /// The host's node was removed from the cluster, and knows it.
    pub(super) left: bool,
    /// The host's disk was rolled back, so invariants can't rely on its node's data.
    pub(super) is_rolled_back: bool,
    pub(super) history: Rc<RefCell<History>>,
}

/// Handles for using and stopping a running node.
pub(super) struct Running {
    pub(super) handle: Handle,
    jobs: mpsc::Sender<Job>,
    stop: Rc<Notify>,
}

pub(super) type Shared = Rc<RefCell<Host>>;

impl Host {
    pub(super) fn new(
        host_index: usize,
        hosts: usize,
        directory: &std::path::Path,
        timing: &Timing,
        history: &Rc<RefCell<History>>,
    ) -> Shared {
        let address = |host_index: usize| format!("{}:7000", name(host_index));
        let mut host = Self {
            host_index,
            name: name(host_index),
            config: ClusterConfig {
                data_dir: PathBuf::new(),
                name: name(host_index),
                peer_bind: Some("localhost:7000".to_owned()),
                peer_address: address(host_index),
                http_address: format!("http://{}:8080/", name(host_index)),
                initial_peers: (0..hosts).map(address).collect(),
                cluster_token: "token of the simulation".to_owned(),
                peer_tls: None,
                timing: timing.clone(),
                membership: MembershipConfig {
                    promote_after: Duration::from_secs(1),
                    ..MembershipConfig::default()
                },
                writes: WriteLimits::default(),
            },
            starts: 0,
            running: None,
            failed: None,
            stopped: false,
            left: false,
            is_rolled_back: false,
            history: history.clone(),
        };
        host.config.data_dir = directory.join(name(host_index)).join("0");
        Rc::new(RefCell::new(host))
    }

    /// Submits a job to the host's runtime. The job is dropped if no node is running.
    pub(super) fn run(&self, job: impl Future<Output = ()> + 'static) {
        if let Some(running) = &self.running {
            running.jobs.try_send(Box::pin(job)).ok();
        }
    }

    /// Requests a graceful stop. The next start uses the same directory.
    pub(super) fn stop(&mut self) {
        if let Some(running) = &self.running {
            running.stop.notify_one();
        }
    }

    /// Gives the host an empty disk, for a new node that requests to join the cluster.
    pub(super) fn replace(&mut self) {
        self.starts += 1;
        self.is_rolled_back = false;
        self.config.data_dir.set_file_name(self.starts.to_string());
        let own = self.config.peer_address.clone();
        let peers = std::mem::take(&mut self.config.initial_peers);
        self.config.membership.join.extend(peers.into_iter().filter(|peer| *peer != own));
        self.running = None;
    }

    /// Copies the disk of a stopped node, for [`Self::roll_back`].
    pub(super) fn keep_copy(&self) {
        let copied = disk::copy_stopped(self.host_index, &self.config.data_dir, &self.copy());
        copied.expect("could not copy a data directory");
    }

    /// Replaces the disk with the copy from [`Self::keep_copy`].
    pub(super) fn roll_back(&mut self) {
        self.config.data_dir = self.copy();
        self.is_rolled_back = true;
    }

    fn copy(&self) -> PathBuf {
        self.config.data_dir.with_file_name("copy")
    }

    /// Replaces the data directory with what would survive a power failure, for the next start.
    pub(super) fn cut_power(&mut self) {
        let old = self.config.data_dir.clone();
        let mut new = old.clone();
        self.starts += 1;
        new.set_file_name(self.starts.to_string());
        if let Some(running) = &self.running {
            running.handle.parts.core.store.write_unsynced();
        }
        disk::copy_after_crash(self.host_index, &old, &new)
            .expect("could not copy a data directory");
        self.config.data_dir = new;
        self.running = None;
    }
}

/// Returns the name of the host with this index.
pub(super) fn name(host_index: usize) -> String {
    format!("node-{host_index}")
}

/// Runs a host's node and jobs, until the node stops or the host crashes.
pub(super) async fn run_node(host: Shared) -> turmoil::Result {
    let (host_index, config) = {
        let host = host.borrow();
        (host.host_index, host.config.clone())
    };
    let started = disk::HOST_INDEX.scope(host_index, Node::start(config)).await;
    let mut node = match started {
        Ok(node) => node,
        Err(StartError::Removed { .. }) => {
            host.borrow_mut().left = true;
            return Ok(());
        }
        Err(error) => {
            host.borrow_mut().failed = Some(format!("failed to start: {error}"));
            return pending().await;
        }
    };
    let (jobs, mut waiting) = mpsc::channel::<Job>(JOBS_MAX);
    let stop = Rc::new(Notify::new());
    let history = {
        let mut host = host.borrow_mut();
        host.running = Some(Running { handle: node.handle(), jobs, stop: stop.clone() });
        host.history.clone()
    };
    tokio::task::spawn_local(leader_work::run(host_index, node.handle(), history));
    let removed = node.removed();
    tokio::pin!(removed);
    loop {
        tokio::select! {
            () = &mut removed => {
                let mut host = host.borrow_mut();
                host.running = None;
                host.left = true;
                return Ok(());
            }
            reason = node.failed() => {
                host.borrow_mut().failed = Some(reason);
                return pending().await;
            }
            () = stop.notified() => {
                node.stop().await;
                let mut host = host.borrow_mut();
                host.running = None;
                host.starts += 1;
                host.stopped = true;
                return Ok(());
            }
            Some(job) = waiting.recv() => {
                tokio::task::spawn_local(job);
            }
        }
    }
}

/// Returns the product's timing, with snapshots frequent enough to occur in a short run.
pub(super) fn timing(snapshot_entries: u64, entries_kept: u64) -> Timing {
    Timing {
        heartbeat_interval: Duration::from_millis(100),
        election_timeout_min: Duration::from_millis(250),
        election_timeout_max: Duration::from_millis(450),
        snapshot_entries,
        entries_kept,
        upgrade_delay: Duration::from_secs(1),
        storage: StorageLimits {
            // Otherwise the real disk's free space would influence the run.
            free_bytes_min: 0,
            free_percent_min: 0,
            comparison_interval: Duration::from_secs(2),
            ..StorageLimits::default()
        },
    }
}
