//! Real nodes in this process, on free loopback ports, each with a temporary data directory.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::Path;
use std::time::{Duration, Instant};

use peat_gateway_cluster::config::{StorageLimits, Timing};
use peat_gateway_cluster::{
    ClusterConfig, Committed, Consistency, Handle, Leadership, MembershipChanged,
    MembershipCommand, MembershipConfig, MembershipError, Node, NodeStatus, ProposeError, Role,
    StartError, View, WriteLimits,
};
use peat_gateway_harness::ports;
use peat_gateway_state::command::{CreateOrganization, InitializeCluster};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{AuditAction, ClusterSettings, OrganizationQuotas};
use peat_gateway_state::{Actor, Command, Envelope, Outcome, VERSION};
use tempfile::TempDir;

/// Timeout for a condition, allowing for a busy machine.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for one proposal or read.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// The nodes of one cluster, some of which may be stopped.
pub(crate) struct Cluster {
    pub(crate) configs: Vec<ClusterConfig>,
    pub(crate) nodes: Vec<Option<Node>>,
    directories: Vec<TempDir>,
}

/// Free loopback addresses.
pub(crate) fn free_addresses(count: usize) -> Vec<String> {
    (0..count).map(|_| format!("127.0.0.1:{}", ports::free())).collect()
}

/// Returns a node configuration for tests, with election timeouts long enough for a busy machine.
pub(crate) fn config(directory: &Path, address: &str, peers: &[String]) -> ClusterConfig {
    ClusterConfig {
        data_dir: directory.to_owned(),
        name: format!("node at {address}"),
        peer_bind: Some(address.to_owned()),
        peer_address: address.to_owned(),
        http_address: format!("http://{address}/"),
        initial_peers: peers.to_vec(),
        cluster_token: "token of the tests".to_owned(),
        peer_tls: None,
        timing: Timing {
            heartbeat_interval: Duration::from_millis(100),
            election_timeout_min: Duration::from_millis(500),
            election_timeout_max: Duration::from_millis(1000),
            // A slow sync on a busy machine must not make the leader step down.
            storage: StorageLimits { stall: WAIT_TIMEOUT, ..StorageLimits::default() },
            ..Timing::default()
        },
        membership: MembershipConfig {
            promote_after: Duration::from_millis(500),
            ..MembershipConfig::default()
        },
        writes: WriteLimits::default(),
    }
}

impl Cluster {
    /// Configures nodes without starting them.
    pub(crate) fn configured(count: usize, change: impl Fn(&mut ClusterConfig)) -> Self {
        let addresses = free_addresses(count);
        let directories: Vec<TempDir> = (0..count).map(|_| TempDir::new().unwrap()).collect();
        let configs = directories
            .iter()
            .zip(&addresses)
            .map(|(directory, address)| {
                let mut config = config(directory.path(), address, &addresses);
                change(&mut config);
                config
            })
            .collect();
        Self { configs, nodes: (0..count).map(|_| None).collect(), directories }
    }

    /// Starts three nodes, waits for the bootstrap and initializes the state.
    pub(crate) async fn of_three() -> Self {
        Self::of_three_with(|_| {}).await
    }

    pub(crate) async fn of_three_with(change: impl Fn(&mut ClusterConfig)) -> Self {
        Self::of_three_at(VERSION, change).await
    }

    pub(crate) async fn of_three_at(version: u16, change: impl Fn(&mut ClusterConfig)) -> Self {
        let mut cluster = Self::configured(3, change);
        for node_index in 0..3 {
            cluster.start(node_index).await;
        }
        cluster.wait_ready().await;
        initialize_at(&cluster.running(), version).await;
        // A follower may not have the settings yet, and then couldn't win an election.
        cluster.wait_agreement().await;
        cluster
    }

    /// Starts one node, waits for its single-node cluster and initializes the state.
    pub(crate) async fn of_one() -> Self {
        let mut cluster = Self::configured(1, |config| config.initial_peers.clear());
        cluster.start(0).await;
        cluster.wait_ready().await;
        initialize(&cluster.running()).await;
        cluster
    }

    /// Configures one more node with an empty data directory, without starting it. Returns its index.
    pub(crate) fn configure_one_more(&mut self, change: impl Fn(&mut ClusterConfig)) -> usize {
        let directory = TempDir::new().unwrap();
        let address = free_addresses(1).remove(0);
        let mut config = config(directory.path(), &address, &[]);
        change(&mut config);
        self.directories.push(directory);
        self.configs.push(config);
        self.nodes.push(None);
        self.nodes.len() - 1
    }

    /// Configures and starts one more node, which joins through the members at these indexes.
    pub(crate) async fn join(&mut self, members: &[usize]) -> usize {
        let join: Vec<_> = members
            .iter()
            .map(|node_index| self.configs[*node_index].peer_address.clone())
            .collect();
        let node_index = self.configure_one_more(|config| config.membership.join = join.clone());
        self.start(node_index).await;
        node_index
    }

    /// Gives a node an empty data directory, as if its disk were lost.
    pub(crate) fn wipe(&mut self, node_index: usize) {
        let directory = TempDir::new().unwrap();
        self.configs[node_index].data_dir = directory.path().to_owned();
        self.directories.push(directory);
    }

    /// Waits until the first running node sees a leader and exactly these numbers of voters and
    /// learners, all reachable, with no change in progress.
    pub(crate) async fn wait_members(&self, voters: usize, learners: usize) -> Vec<NodeStatus> {
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            let handle = self.running().remove(0);
            let members = handle.members(Duration::from_secs(2)).await;
            let view = handle.membership();
            let have = members.iter().filter(|member| member.voter).count();
            let reachable = members.iter().all(|member| member.reachable);
            let leads = members.iter().any(|member| member.role == Role::Leader);
            let as_wanted = have == voters && members.len() == voters + learners;
            if as_wanted && reachable && leads && !view.joint {
                return members;
            }
            assert!(Instant::now() < end, "{voters} voters, {learners} learners: {members:#?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Requests a membership change through a node.
    pub(crate) async fn change_members(
        &self,
        through: usize,
        request: MembershipCommand,
    ) -> Result<MembershipChanged, MembershipError> {
        self.handle(through).change_members(request, actor(), None, TIMEOUT).await
    }

    /// Starts a node, once its predecessor has released the data directory and the address.
    pub(crate) async fn start(&mut self, node_index: usize) {
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            closed(&self.configs[node_index].data_dir).await;
            match Node::start(self.configs[node_index].clone()).await {
                Ok(node) => {
                    self.nodes[node_index] = Some(node);
                    return;
                }
                Err(error @ StartError::Listen { .. }) => {
                    assert!(Instant::now() < end, "{error}");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
                Err(error) => panic!("{error}"),
            }
        }
    }

    pub(crate) fn handle(&self, node_index: usize) -> Handle {
        self.nodes[node_index].as_ref().unwrap().handle()
    }

    pub(crate) fn running(&self) -> Vec<Handle> {
        self.nodes.iter().flatten().map(Node::handle).collect()
    }

    pub(crate) async fn stop(&mut self, node_index: usize) {
        self.nodes[node_index].take().unwrap().stop().await;
    }

    /// Stops a node as a crash would. Its tasks stop a moment later; [`closed`] waits for that.
    pub(crate) fn kill(&mut self, node_index: usize) {
        drop(self.nodes[node_index].take().unwrap());
    }

    pub(crate) async fn wait_ready(&self) {
        for handle in self.running() {
            wait("the node is ready", || handle.check_readiness()).await;
        }
    }

    /// Waits for a leader that has claimed its epoch, and returns its index.
    pub(crate) async fn leader(&self) -> usize {
        let leads = |node: &Option<Node>| {
            let leadership = node.as_ref().map(|node| *node.handle().leadership().borrow());
            matches!(leadership, Some(Leadership::Leader { .. }))
        };
        wait("a node leads", || self.nodes.iter().position(leads).ok_or("none does")).await
    }

    pub(crate) async fn follower(&self) -> usize {
        let leader = self.leader().await;
        (0..self.nodes.len()).find(|p| *p != leader && self.nodes[*p].is_some()).unwrap()
    }

    /// Waits until all running nodes have applied the same index and agree on the state's hash.
    pub(crate) async fn wait_agreement(&self) -> u64 {
        let handles = self.running();
        wait("the nodes agree", || {
            let all: Vec<_> = handles
                .iter()
                .map(|handle| handle.local_status())
                .map(|status| (status.applied_index, status.state_hash))
                .collect();
            if all.iter().all(|one| *one == all[0]) {
                Ok(all[0].0)
            } else {
                Err(format!("{all:?}"))
            }
        })
        .await
    }
}

/// Returns the error code of a rejected membership request.
pub(crate) fn rejection_code(done: Result<MembershipChanged, MembershipError>) -> String {
    match done {
        Err(MembershipError::Rejected(rejection)) => rejection.code,
        other => panic!("not rejected: {other:?}"),
    }
}

/// Returns the actions and targets in the cluster's audit chain, oldest first.
pub(crate) fn audit(handle: &Handle) -> Vec<(AuditAction, String)> {
    let view = handle.local_view();
    let mut entries = peat_gateway_state::query::audit_entries(&view, None, None, 1_000).unwrap();
    entries.reverse();
    entries.into_iter().map(|entry| (entry.action, entry.target)).collect()
}

/// Waits for a condition. On timeout, panics with its last status.
pub(crate) async fn wait<T, E: std::fmt::Debug>(
    what: &str,
    mut condition: impl FnMut() -> Result<T, E>,
) -> T {
    let end = Instant::now() + WAIT_TIMEOUT;
    loop {
        match condition() {
            Ok(value) => return value,
            Err(status) if Instant::now() > end => panic!("waited for '{what}', last: {status:?}"),
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

/// Waits until no node holds this data directory. An in-process node closes its database a moment
/// after stopping, and files change until then.
pub(crate) async fn closed(data_dir: &Path) {
    wait("the data directory is free", || match File::open(data_dir.join("LOCK")) {
        Ok(lock) => lock.try_lock(),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(TryLockError::Error(error)),
    })
    .await;
}

pub(crate) fn actor() -> Actor {
    Actor {
        principal: "admin".into(),
        source: "127.0.0.1".into(),
        request_id: String::new(),
        method: None,
    }
}

/// Writes the cluster's settings through its first leader, as the gateway does.
pub(crate) async fn initialize(handles: &[Handle]) {
    initialize_at(handles, VERSION).await;
}

/// Writes the cluster's settings with the given cluster version.
pub(crate) async fn initialize_at(handles: &[Handle], version: u16) {
    let (handle, term) = wait("a node leads", || {
        let leading = handles.iter().find_map(|handle| match *handle.leadership().borrow() {
            Leadership::Leader { term, .. } => Some((handle.clone(), term)),
            Leadership::Follower => None,
        });
        leading.ok_or("none does")
    })
    .await;
    let settings = ClusterSettings {
        cluster_id: handle.cluster_id().unwrap(),
        seal_domain: [1; 16],
        version,
        idempotency_retention_ms: 600_000,
        journal_retention_ms: 0,
        key_check: Vec::new(),
        upgrade: None,
    };
    let command = Command::InitializeCluster(InitializeCluster { term, settings });
    let done = handle.propose_leader_work(&Envelope::new(actor(), command), TIMEOUT).await;
    assert_eq!(done.unwrap().outcome, Outcome::Done);
}

pub(crate) fn create(name: &str) -> Envelope {
    let command = CreateOrganization {
        org_id: OrgId::parse(name).unwrap(),
        display_name: name.to_owned(),
        quotas: OrganizationQuotas::default(),
    };
    Envelope::new(actor(), Command::CreateOrganization(command))
}

/// Creates an organization through a node.
pub(crate) async fn write(handle: &Handle, name: &str) -> Result<Committed, ProposeError> {
    let committed = handle.propose(&create(name), TIMEOUT).await?;
    assert!(matches!(committed.outcome, Outcome::Organization(_)), "{:?}", committed.outcome);
    Ok(committed)
}

pub(crate) fn has(view: &View, name: &str) -> bool {
    let org = OrgId::parse(name).unwrap();
    peat_gateway_state::query::organization(view, &org).unwrap().is_some()
}

pub(crate) fn at_least(min_index: u64) -> Consistency {
    Consistency { stale: true, max_staleness: None, min_index }
}

/// Copies a data directory whose node has stopped.
pub(crate) fn copy_directory(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_directory(&entry.path(), &target);
        } else if entry.file_name() != "LOCK" {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}
