//! Node startup.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::{Config, SnapshotPolicy, StepDownPolicy};
use peat_gateway_crypto::random;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::Node;
use super::bootstrap::{BootstrapMode, initial_members};
use super::core::clocks::Clocks;
use super::core::contact::LeaderContact;
use super::core::disk::ConfirmedDisk;
use super::core::jumps::JumpDetector;
use super::core::other_clusters::OtherClusters;
use super::core::{Core, Raft};
use super::credentials::Credentials;
use super::departure::Exit;
use super::early_election::LostLeader;
use super::find_leader::LeaderFinder;
use super::handshake::HandshakeClient;
use super::membership::change::MembershipState;
use super::other_clusters::{check_may_create, consent};
use super::parts::Parts;
use super::peer_query::PeerQueries;
use super::read::{LeaderState, ReadRounds};
use super::readiness::Readiness;
use super::serve::serve;
use super::snapshot_receiver::SnapshotReceiver;
use super::tasks::Tasks;
use super::versions::KnownVersion;
use super::write::WriteQueues;
use super::write::streams::ProposalStreams;
use crate::blocking::blocking;
#[cfg(any(test, feature = "mutants"))]
use crate::bugs::{Bug, is_injected};
use crate::config::{ClusterConfig, Timing};
use crate::error::StartError;
use crate::evidence::Evidence;
use crate::health::Health;
use crate::identity::Identity;
use crate::raft::Member;
use crate::repair::startup::with_advice;
use crate::status::Leadership;
use crate::store::{Store, removed};
use crate::transport::listener;
use crate::transport::network::Network;
use crate::transport::peers::Peers;
use crate::transport::tls::PeerCertificates;
use crate::transport::token::TokenKey;
use peat_gateway_host::causes::chain;

/// The readiness message of a node that is waiting for an operator.
const WAITING_FOR_OPERATOR: &str = "this node is waiting for an operator: run peat-gateway cluster init or cluster join here, or \
                     peat-gateway cluster add on a member";
/// Timeout for one part of a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of entries per append. The log reader also limits appends by size.
const APPEND_ENTRIES_MAX: u64 = 512;
/// Number of entries purged per batch.
const PURGE_BATCH: u64 = 256;
/// How long a removed leader continues to lead, so that all members learn of the removal.
const REMOVED_LEADER_MS: u64 = 1_000;
/// Backoff between attempts to reach a node that is down.
const BACKOFF: &str = "50ms 100ms 200ms ...500ms";

/// Enables the rule against an accidental second cluster.
#[derive(Clone, Copy)]
struct Guard {
    listing_timeout: Duration,
}

impl Node {
    /// Opens the data directory, starts transport and consensus, and bootstraps or rejoins.
    ///
    /// Returns once the node is running. A leader may not be known yet, and a bootstrap that is waiting for
    /// other nodes continues in the background: [`Handle::ready`](crate::Handle::ready) reports what it is
    /// waiting for, and [`Node::failed`] reports a permanent failure.
    ///
    /// If the future is dropped while the data directory is being opened, the directory stays
    /// locked until opening completes.
    ///
    /// # Errors
    /// See [`StartError`]. Each message explains what to do.
    pub async fn start(config: ClusterConfig) -> Result<Node, StartError> {
        Self::start_boxed(config, None).await
    }

    /// Like [`Node::start`], but the node looks for evidence of another cluster, and an empty one that finds any doesn't
    /// serve. Even a single node may therefore bootstrap in the background. It first waits up to `listing_timeout` for
    /// [`Handle::set_clusters_with_backups`](crate::Handle::set_clusters_with_backups).
    ///
    /// # Errors
    /// Same as [`Node::start`].
    pub async fn start_guarded(
        config: ClusterConfig,
        listing_timeout: Duration,
    ) -> Result<Node, StartError> {
        Self::start_boxed(config, Some(Guard { listing_timeout })).await
    }

    /// An `async fn` is compiled by each crate that awaits it, with that crate's optimizations. This one pulls in all of
    /// openraft, so boxing it here compiles that once.
    #[inline(never)]
    fn start_boxed(
        config: ClusterConfig,
        guard: Option<Guard>,
    ) -> BoxFuture<'static, Result<Node, StartError>> {
        Box::pin(Self::start_parts(config, guard))
    }

    async fn start_parts(config: ClusterConfig, guard: Option<Guard>) -> Result<Node, StartError> {
        let bootstrap_mode = BootstrapMode::of(&config);
        let raft_config = raft_config(&config.timing)?;
        super::floor::check_members(&config).await?;
        let data_dir = config.data_dir.clone();
        let is_orchestrated = config.membership.orchestrator.is_some();
        let open = move || {
            if is_orchestrated {
                removed::move_aside(&data_dir)?;
            }
            let opened = Store::open(&data_dir).map_err(|error| with_advice(error, &data_dir))?;
            opened.store.peer_acks().map(|acks| (opened, acks))
        };
        let (opened, (acks_file, stored_acks)) =
            blocking(open).await.map_err(|error| StartError::Consensus(error.to_string()))??;
        tracing::info!(
            node_id = opened.store.identity().node_id,
            was_new = opened.was_new,
            last_log_index = opened.store.last_log_index(),
            "opened the data directory"
        );
        let store = opened.store;
        let startup_index = store.last_log_index();
        let index_at_startup = startup_index.max(store.view().applied_index());
        // A node that has a log reads the membership from it. The configured list of initial peers
        // may be outdated.
        let bootstrap_mode = if startup_index > 0 {
            BootstrapMode::of(&without_initial_peers(&config))?
        } else {
            bootstrap_mode?
        };
        let member = Member {
            peer_address: config.peer_address.clone(),
            http_address: config.http_address.clone(),
            name: config.name.clone(),
            learner_only: config.membership.learner_only,
        };
        name_restored_member(&store, &member).await?;
        let certificates = match &config.peer_tls {
            Some(files) => {
                let loaded = PeerCertificates::load(files, &config.peer_address);
                Some(Arc::new(loaded.map_err(|error| StartError::Tls(error.to_string()))?))
            }
            None => None,
        };
        #[cfg(any(test, feature = "mutants"))]
        let certificates = certificates.filter(|_| !is_injected(Bug::LinksInClear));
        let listener = match &config.peer_bind {
            Some(address) => Some(listener::bind(address, config.peer_tls.is_some()).await?),
            None => None,
        };

        let known = store.identity();
        let identity = Arc::new(Identity::new(known.node_id, known.cluster_id));
        let peers = Arc::new(Peers::new(identity.clone(), certificates.clone()));
        let network = Network::new(peers.clone());
        let sent_commit = network.sent_commit();
        let peer_acks = network.peer_acks();
        // Before serving: a node that responded without its records would confirm a disk that was rolled back.
        peer_acks.load(stored_acks.acks);
        let disk = ConfirmedDisk::default();
        let raft = Raft::build(known.node_id, raft_config, network, store.log(), store.machine())
            .await
            .map_err(|error| {
                // If the replay of the log found corruption, the store's reason has the advice.
                let reason = store.failure().borrow().clone();
                StartError::Consensus(reason.unwrap_or_else(|| error.to_string()))
            })?;
        let token = TokenKey::new(&config.cluster_token);
        let shutdown = CancellationToken::new();
        let clocks = Arc::new(Clocks::new());
        let (leadership_sender, leadership) = watch::channel(Leadership::Follower);
        let finder = LeaderFinder { raft: raft.clone(), peers: peers.clone() };
        let leader_state = LeaderState {
            node_id: known.node_id,
            raft: raft.clone(),
            store: store.clone(),
            peers: peers.clone(),
            leadership: leadership.clone(),
            sent_commit: sent_commit.clone(),
        };
        let core = Core {
            contact: Arc::new(LeaderContact::new()),
            member,
            timing: config.timing.clone(),
            leadership,
            health: Arc::new(Health::new()),
            jumps: Arc::new(JumpDetector::new(clocks.clone(), index_at_startup > 0)),
            clocks,
            started: std::time::Instant::now(),
            boot_id: random::u64().map_err(|error| StartError::Consensus(error.to_string()))?,
            disk,
            other_clusters: other_clusters(&config, guard, &bootstrap_mode, index_at_startup),
            raft,
            store,
            identity,
            peers,
        };
        let parts = Arc::new(Parts {
            reads: ReadRounds::start(leader_state, finder),
            writes: WriteQueues::open(&core, config.writes, sent_commit, &shutdown),
            checks: Default::default(),
            forwarded: ProposalStreams::default(),
            credentials: Credentials { certificates, token: token.clone() },
            readiness: Readiness::default(),
            index_at_startup,
            known_version: KnownVersion::new(),
            handshakes: HandshakeClient { peers: core.peers.clone(), token: token.clone() },
            other_initial_members: other_initial_peers(&config),
            membership: MembershipState::new(config.membership.clone()),
            peer_queries: PeerQueries::default(),
            peer_acks,
            exit: Exit::default(),
            snapshots: SnapshotReceiver::new(&core),
            core,
        });
        let (lost_leader, lost_leaders) = LostLeader::channel();
        let listener = listener.map(|listener| serve(&parts, lost_leader, listener, &shutdown));
        // The node campaigns once its disk is confirmed.
        parts.core.update_election_eligibility();
        parts.core.raft.run();
        // After this point, a failure drops the node, which cancels the tasks started so far.
        let (failure, bootstrap_failure) = watch::channel(None);
        let node =
            Node { parts: parts.clone(), shutdown: shutdown.clone(), listener, bootstrap_failure };
        let initialized = parts.core.raft.is_initialized().await;
        let initialized = initialized.map_err(|error| StartError::Consensus(error.to_string()))?;
        let tasks = Tasks { parts: &parts, shutdown: &shutdown };
        match bootstrap_mode {
            BootstrapMode::SingleNode
                if initialized || check_may_create(&parts.core, true).is_ok() =>
            {
                initial_members::bootstrap_single_node(&parts.core).await?
            }
            _ if initialized => {}
            BootstrapMode::Wait => {
                parts.readiness.set_waiting_for(Some(WAITING_FOR_OPERATOR.to_owned()))
            }
            bootstrap_mode => tasks.bootstrap(bootstrap_mode, failure),
        }
        tasks.confirm_disk(acks_file, stored_acks.is_copy, initialized);
        if initialized {
            tasks.probe_quorum();
        }
        tasks.follow_leadership(lost_leaders, leadership_sender);
        tasks.follow_versions();
        tasks.follow_members();
        if guard.is_some() {
            tasks.survey_peers();
        }
        tasks.watch_health();
        tasks.watch_network();
        tasks.watch_recovery(startup_index);
        Ok(node)
    }
}

fn other_clusters(
    config: &ClusterConfig,
    guard: Option<Guard>,
    bootstrap_mode: &BootstrapMode,
    index_at_startup: u64,
) -> OtherClusters {
    let ignored_file = config.data_dir.join(consent::FILE);
    let evidence = Evidence::default();
    evidence.set_ignored(consent::read(&ignored_file));
    OtherClusters {
        evidence: Arc::new(evidence),
        may_be_empty: AtomicBool::new(guard.is_some() && index_at_startup == 0),
        has_listener: config.peer_bind.is_some(),
        listing_timeout: guard.map_or(Duration::ZERO, |guard| guard.listing_timeout),
        is_initial_member: matches!(bootstrap_mode, BootstrapMode::WithPeers(_)),
        ignored_file: ignored_file.into(),
    }
}

/// Returns the configuration without its list of initial members.
fn without_initial_peers(config: &ClusterConfig) -> ClusterConfig {
    ClusterConfig { initial_peers: Vec::new(), ..config.clone() }
}

/// Returns the other initial members listed in the configuration.
fn other_initial_peers(config: &ClusterConfig) -> Option<Vec<String>> {
    let others = config.initial_peers.iter().filter(|address| **address != config.peer_address);
    let others: Vec<String> = others.cloned().collect();
    (!others.is_empty()).then_some(others)
}

/// Writes this node's name and addresses into the membership on the first start after a restore.
async fn name_restored_member(store: &Store, member: &Member) -> Result<(), StartError> {
    let store = store.clone();
    let member = member.clone();
    let named = blocking(move || store.name_restored_member(&member)).await;
    let named = named.map_err(|error| StartError::Consensus(error.to_string()))?;
    named.map_err(|error| StartError::Consensus(chain(&error)))
}

fn raft_config(timing: &Timing) -> Result<Arc<Config>, StartError> {
    let config = Config {
        cluster_name: "peat-gateway".to_owned(),
        heartbeat_interval: timing.heartbeat_interval.as_millis() as u64,
        election_timeout_min: timing.election_timeout_min.as_millis() as u64,
        election_timeout_max: timing.election_timeout_max.as_millis() as u64,
        install_snapshot_timeout: SNAPSHOT_TIMEOUT.as_millis() as u64,
        max_payload_entries: APPEND_ENTRIES_MAX,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(timing.snapshot_entries.max(1)),
        max_in_snapshot_log_to_keep: timing.entries_kept,
        replication_lag_threshold: (timing.snapshot_entries + timing.entries_kept).max(2),
        purge_batch_size: PURGE_BATCH.min(timing.snapshot_entries.max(1)),
        enable_pre_vote: Some(true),
        // A restarted leader would otherwise campaign immediately, before its disk is confirmed.
        enable_leader_restore: Some(false),
        // A follower whose log went backward has lost acknowledged data; it must not be repaired.
        allow_log_reversion: None,
        removed_leader_step_down: StepDownPolicy::After(REMOVED_LEADER_MS),
        backoff: Some(BACKOFF.to_owned()),
        ..Config::default()
    };
    let config = config.validate().map_err(|error| StartError::Consensus(error.to_string()))?;
    Ok(Arc::new(config))
}
