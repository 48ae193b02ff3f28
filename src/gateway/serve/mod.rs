//! Runs one gateway node: ordered startup and ordered shutdown.
//!
//! ```text
//!   start:  HTTP port ─► Node::start ─► keyring ─┬─► HTTP API
//!                                                ├─► key check   (as soon as this node has the settings)
//!                                                └─► leadership  (observer and delivery while leader)
//!   stop:   signal ─► not ready ─► stop leader tasks ─► transfer leadership ─► drain HTTP ─► Node::stop
//!           node failed · wrong key · leader tasks stuck ─► the process exits with a distinct status
//! ```

mod check;
mod fips;
mod held;
mod http;
mod initialize;
mod key_check;
pub(crate) mod keyring;
mod leader_tasks;
mod leadership;
mod leadership_error;
mod memory;
mod metrics;
mod open_files;
mod other_clusters;
mod peer_queries;
mod process_metrics;
mod reachability;
mod recovery_log;
mod reload;
mod sink_access;
mod sinks;
mod stop;
mod watch;

use std::time::Duration;

use futures_util::FutureExt;
use peat_gateway_api as api;
use peat_gateway_backup as backup;
use peat_gateway_cdc as cdc;
use peat_gateway_cluster::config::Timing;
use peat_gateway_cluster::{
    ClusterConfig, MembershipConfig, Node, PeerTls, StartError, StorageLimits, WriteLimits, listen,
};
use peat_gateway_config::{self as config, Config, Secret};
use peat_gateway_control::Service;
use peat_gateway_control::cluster::overrides;
use peat_gateway_host::causes::chain;
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_keys::{KekFileError, KeyError, Keyring};
use peat_gateway_leader::{LeaderWork, prefetch_keys, report_keys};
use peat_gateway_observer as observer;
use prometheus::Registry;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{error, info};

use crate::kubernetes::{Remedy as _, StatefulSet};
pub use check::check;
use leadership::Leadership;
use leadership_error::LeadershipError;
pub use peat_gateway_host::signals::shutdown_on_signals;
use reload::Reload;

/// The reason why a node stopped, other than a signal.
#[derive(Debug, Error)]
pub enum ServeError {
    /// The data directory, the HTTP port or the tile archive can't be used.
    #[error("could not {action} {target}")]
    Start {
        /// The operation that failed, worded to fit into the error message.
        action: &'static str,
        /// The directory or address that could not be used.
        target: String,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The HTTP API's certificate files are unusable.
    #[error("could not use the HTTP API's certificate: {0}")]
    Certificate(String),
    /// The StatefulSet can't be tracked with these settings.
    #[error("could not track the StatefulSet: {0}")]
    StatefulSet(String),
    /// The key file can't be used.
    #[error(transparent)]
    KeyFile(#[from] KekFileError),
    /// A key provider can't be set up with these settings.
    #[error("could not set up the key provider")]
    KeyProvider(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The node could not start.
    #[error(transparent)]
    Node(#[from] StartError),
    /// This node's keys can't decrypt the cluster's secrets.
    #[error(
        "this node doesn't have the cluster's encryption key; configure the same keys as on the other \
         nodes: PEAT_KEK or PEAT_KEK_FILE, PEAT_VAULT_ADDR, PEAT_KMS_KEY_ARN. If the node generated its key, \
         restore the file `kek` in its data directory"
    )]
    WrongKey(#[source] KeyError),
    /// The node had a fatal error.
    #[error("this node can't continue: {0}")]
    Failed(String),
    /// The leader tasks didn't stop. Only exiting the process is guaranteed to stop them.
    #[error("leader tasks didn't stop within {} s after leadership was lost", leadership::STOP_TIMEOUT.as_secs())]
    LeaderWorkStuck,
}

impl From<LeadershipError> for ServeError {
    fn from(error: LeadershipError) -> Self {
        match error {
            LeadershipError::WrongKey(source) => ServeError::WrongKey(source),
            LeadershipError::Stuck => ServeError::LeaderWorkStuck,
            LeadershipError::Panicked(_)
            | LeadershipError::Read(_)
            | LeadershipError::NoSettings => ServeError::Failed(chain(&error)),
        }
    }
}

/// Runs a node until `shutdown` is canceled, then drains it. Consensus runs on a separate runtime. While the
/// node is the leader, `more` runs alongside the leader tasks; it must stop soon after its token is canceled.
///
/// # Errors
/// See [`ServeError`]. The process should exit with the status listed in `docs/reference/cli.md`.
pub async fn run<W, F>(
    config: Config,
    consensus: Handle,
    shutdown: CancellationToken,
    more: W,
) -> Result<(), ServeError>
where
    W: Fn(LeaderWork) -> F + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    fips::check().map_err(|error| ServeError::Failed(error.to_string()))?;
    open_files::raise_limit();
    let data_dir = &config.gateway.data_dir;
    let is_new = !data_dir.join("FORMAT").exists();
    std::fs::create_dir_all(data_dir).map_err(|source| ServeError::Start {
        action: "create the data directory",
        target: data_dir.display().to_string(),
        source,
    })?;
    // Bind the port first, so that a port in use is reported immediately.
    let listener = listen::bind_tcp(&[config.gateway.bind]).await.map_err(|source| {
        ServeError::Start { action: "listen on", target: config.gateway.bind.to_string(), source }
    })?;
    let certificate = http::certificate(&config)?;
    http::check_tiles(&config)?;
    let stateful_set = StatefulSet::of(&config.cluster)
        .map_err(|error| ServeError::StatefulSet(error.describe()))?;
    let cluster = cluster_config(&config, stateful_set.as_deref());
    let starting = Node::start_guarded(cluster, other_clusters::listing_timeout(&config));
    let starting = AbortOnDropHandle::new(consensus.spawn(starting));
    let mut node = tokio::select! {
        node = starting => node.map_err(start_panicked)??,
        () = shutdown.cancelled() => return Ok(()),
    };
    if let Some(sinks) = config
        .cdc
        .file_sink_dir
        .as_ref()
        .filter(|sinks| is_new && **sinks != data_dir.join("sinks"))
        && let Err(error) = sink_access::allow(data_dir, sinks)
    {
        tracing::warn!(%error, "failed to let other users reach PEAT_FILE_SINK_DIR; move it out of the data directory");
    }
    let handle = node.handle();
    info!(node_id = %handle.node_id(), bind = %config.gateway.bind, "node started");
    let removed = node.removed();
    let opened = tokio::select! {
        () = removed => Ok(None),
        opened = open_keyring(&config, &handle) => opened.map(Some),
        reason = node.failed() => Err(ServeError::Failed(reason)),
        () = shutdown.cancelled() => Ok(None),
    };
    let Ok(Some(keyring)) = opened else {
        node.abandon().await;
        return opened.map(drop);
    };

    let registry = Registry::new();
    keyring.register(&registry);
    // Dropping the set aborts its tasks.
    let mut background = JoinSet::new();
    background.spawn(prefetch_keys::run(handle.clone(), keyring.clone()));
    background.spawn(report_keys::run(handle.clone(), keyring.clone()));
    let draining = CancellationToken::new();
    let http_shutdown = CancellationToken::new();
    let service = http::service(&config, &handle, &keyring);
    let api_settings = http::settings(&config, certificate, &registry, &draining);
    metrics::register(&registry, &handle);
    let problems = api_settings.notices.clone();
    other_clusters::report(&handle, &problems);
    background.spawn(other_clusters::watch_destination(
        handle.clone(),
        config.backup.dir.clone(),
        peat_gateway_backup::SeparateDisk::of(&config),
    ));
    let proxy_names = config.gateway.trusted_proxy_names.clone();
    background.spawn(api_settings.trusted_proxies.clone().follow(proxy_names, problems.clone()));
    if let Some(set) = stateful_set.clone() {
        background.spawn(set.follow(handle.clone(), problems.clone(), registry.clone()));
    }
    let configured_keys = keyring::configured(&config)?;
    let backups = backup::start(&config, &handle, &registry, configured_keys.clone());
    let observer = observer(&config, &registry, &service, problems.clone())?;
    let tiles = (config.gateway.ui_tile_url.as_deref(), config.gateway.ui_tile_credit.as_deref());
    let server = api::Server::new(service.clone(), api_settings.clone(), http_shutdown.clone())
        .with_map_tiles(tiles.0, tiles.1);
    let examiner = reachability::Examiner::new(
        handle.clone(),
        keyring.clone(),
        sinks::sink_settings(&config, &handle),
        service.formations.clone(),
    );
    let _peer_query_handler = peer_queries::start(
        &config,
        &handle,
        &server,
        &api_settings,
        &backups,
        &observer,
        &examiner,
    );
    background.spawn(service.formations.bound_ports().clone().follow());
    background.spawn(service.flow.clone().run_sampler());
    let stop_flow_history = CancellationToken::new();
    let flow_history =
        service.flow_history.clone().run(data_dir.clone(), stop_flow_history.clone());
    let flow_history = AbortOnDropHandle::new(tokio::spawn(flow_history));
    let reload = Reload::new(&config, &handle, &api_settings);
    background.spawn(reload.run(Duration::from_millis(config.gateway.reload_check_ms)));
    let mut recovery_log =
        service.restore.open_recovery_log(Some(recovery_log::destination(&config)));
    let recovery_problems = problems.clone();
    let backup_control = backups.control.clone();
    let stopping = http_shutdown.clone();
    let mut http = tokio::spawn(async move {
        // A restored cluster must not serve what was revoked or erased after its backup.
        stopping.run_until_cancelled(Box::pin(recovery_log.replay_at_startup())).await;
        let following = recovery_log.follow(recovery_problems, backup_control);
        let _following = AbortOnDropHandle::new(tokio::spawn(following));
        server.serve(listener).await;
    });
    http::announce_ui(&config, &handle);
    let key_check = key_check::watch_key_check(&handle, &keyring, &problems);
    let held_problems = problems.clone();
    let watched = watch::Context {
        handle: handle.clone(),
        completeness: service.completeness.clone(),
        providers: service.providers.clone(),
        devices: service.devices.clone(),
        documents: service.documents.clone(),
        keys: service.keys.clone(),
        nodes: service.nodes.clone(),
        backups: backups.control.clone(),
        configured_keys,
        generated_key: keyring::generated(&config),
        api_certificate: api_settings.certificate.clone(),
        peer_ca: config.cluster.peer_ca.clone(),
        registry: registry.clone(),
        problems: problems.clone(),
    };
    watch::spawn(&mut background, &watched);
    let sink_settings = sinks::sink_settings(&config, &handle);
    let sink_registry = registry.clone();
    let tasks = leader_tasks::LeaderTasks::new(&config, &handle, &service, &problems, &registry);
    background.spawn(tasks.clone().monitor(handle.clone()));
    background.spawn(peat_gateway_cdc::expire_files(
        handle.clone(),
        sink_settings.file_sink_root.clone(),
    ));
    let providers = service.providers.clone();
    let memory = std::sync::Arc::new(observer.metrics.memory.clone());
    let inventory = std::sync::Arc::new(service.devices.clone());
    let leadership = Leadership {
        handle: handle.clone(),
        keyring: keyring.clone(),
        work: move |work: LeaderWork| {
            // If either the observer or delivery exits, stop the other too, so that both are restarted.
            let stop = work.shutdown.clone();
            let held = (work.handle.clone(), held_problems.clone(), work.shutdown.clone());
            let reachability = Box::pin(reachability::run(
                examiner.clone(),
                observer.peers.clone(),
                observer.metrics.gaps.clone(),
            ));
            let observer = observer::run(work.clone(), observer.clone());
            let delivery = cdc::run(
                work.clone(),
                sink_settings.clone(),
                sink_registry.clone(),
                memory.clone(),
                inventory.clone(),
            );
            let outside = async move {
                let (handle, problems, shutdown) = held;
                if held::released(&handle, &problems, &shutdown).await {
                    tokio::join!(
                        observer.inspect(|()| stop.cancel()),
                        delivery.inspect(|()| stop.cancel()),
                        stop.run_until_cancelled(reachability),
                    );
                }
            };
            let rewrap = peat_gateway_control::keys::rewrap::run(work.clone());
            let tasks = tasks.clone().run(work.clone());
            let configured = Box::pin(providers.clone().store_configured());
            let configured = work.shutdown.clone().run_until_cancelled_owned(configured);
            let metadata = Box::pin(providers.clone().refresh_metadata());
            let metadata = work.shutdown.clone().run_until_cancelled_owned(metadata);
            let sessions = Box::pin(providers.clone().revalidate_sessions(work.handle.clone()));
            let sessions = work.shutdown.clone().run_until_cancelled_owned(sessions);
            let more = more(work);
            async move {
                tokio::join!(outside, rewrap, tasks, configured, metadata, sessions, more);
            }
        },
    };
    let leadership_shutdown = CancellationToken::new();
    let mut leadership = tokio::spawn(leadership.run(leadership_shutdown.clone()));

    let removed = node.removed();
    let ended = tokio::select! {
        () = shutdown.cancelled() => tokio::select! {
            () = stop::announce(&draining, drain_lead(&config), stateful_set.as_deref(), &handle) => Ok(()),
            reason = node.failed() => Err(ServeError::Failed(reason)),
            ended = &mut leadership => return Err(unexpected_end(ended)),
            ended = &mut http => return Err(http_ended(ended)),
        },
        reason = node.failed() => Err(ServeError::Failed(reason)),
        () = removed => {
            info!("this node was removed from its cluster; shutting down; do not restart it");
            Ok(())
        }
        wrong = key_check => Err(wrong.into()),
        // Don't drain here: the other nodes elect a leader faster than this one could transfer leadership.
        ended = &mut leadership => return Err(unexpected_end(ended)),
        ended = &mut http => return Err(http_ended(ended)),
    };
    if let Err(failure) = &ended {
        // Log the failure now, because the shutdown may hang on the same fault.
        error!(reason = %failure, "shutting down after a fatal error");
    }
    if ended.is_ok() {
        stop_flow_history.cancel();
        // A slow disk must not delay the leadership transfer for the sake of the charts.
        drop(tokio::time::timeout(Duration::from_secs(1), flow_history).await);
    }
    backups.stop().await;
    let running =
        stop::Running { leadership, leadership_shutdown, http, http_shutdown, stateful_set };
    let stopped = stop::end(node, running, ended.is_ok()).await;
    ended.and(stopped)
}

/// Opens this node's keys, and waits until its data is migrated. The node has locked and checked the data directory, so a key file may be
/// created there.
async fn open_keyring(
    config: &Config,
    handle: &peat_gateway_cluster::Handle,
) -> Result<Keyring, ServeError> {
    let keyring = keyring::open(config)?;
    key_check::check_key_at_start(handle, &keyring).await?;
    handle.wait_for_migration().await;
    Ok(keyring)
}

/// Returns the drain lead time. A node without peers doesn't wait, because no other node can take its requests.
fn drain_lead(config: &Config) -> Duration {
    if config.cluster.has_peers() {
        Duration::from_millis(config.gateway.drain_lead_ms)
    } else {
        Duration::ZERO
    }
}

fn unexpected_end(
    ended: Result<Result<(), LeadershipError>, tokio::task::JoinError>,
) -> ServeError {
    match ended {
        Ok(Err(error)) => error.into(),
        Ok(Ok(())) => ServeError::Failed("the leadership loop stopped unexpectedly".into()),
        Err(panic) => ServeError::Failed(format!("a leader task panicked: {panic}")),
    }
}

fn start_panicked(panic: tokio::task::JoinError) -> ServeError {
    ServeError::Failed(format!("starting the node panicked: {panic}"))
}

fn http_ended(ended: Result<(), tokio::task::JoinError>) -> ServeError {
    ServeError::Failed(match ended {
        Ok(()) => "the HTTP server stopped unexpectedly".into(),
        Err(panic) => format!("the HTTP server panicked: {panic}"),
    })
}

/// Returns the peer TLS files, if configured.
fn peer_tls(config: &Config) -> Option<PeerTls> {
    let config::Cluster { peer_ca, peer_cert, peer_key, .. } = &config.cluster;
    Some(PeerTls { ca: peer_ca.clone()?, cert: peer_cert.clone()?, key: peer_key.clone()? })
}

/// Builds the cluster crate's configuration from the node's.
fn cluster_config(config: &Config, stateful_set: Option<&StatefulSet>) -> ClusterConfig {
    let cluster = &config.cluster;
    ClusterConfig {
        data_dir: config.gateway.data_dir.clone(),
        name: cluster.node_name.clone().unwrap_or_default(),
        peer_bind: cluster.peer_bind.map(|bind| bind.to_string()),
        peer_address: cluster.peer_address.clone().unwrap_or_default(),
        http_address: config.gateway.http_advertise.clone().unwrap_or_default(),
        initial_peers: cluster.initial_peers.clone(),
        cluster_token: cluster.token.as_ref().map(Secret::expose).unwrap_or_default().to_owned(),
        peer_tls: peer_tls(config),
        timing: Timing {
            heartbeat_interval: Duration::from_millis(cluster.heartbeat_ms),
            election_timeout_min: Duration::from_millis(cluster.election_timeout_ms_min),
            election_timeout_max: Duration::from_millis(cluster.election_timeout_ms_max),
            snapshot_entries: cluster.snapshot_entries,
            upgrade_delay: Duration::from_millis(cluster.upgrade_delay_ms),
            entries_kept: cluster.log_entries_kept,
            storage: storage_limits(&config.storage),
        },
        membership: MembershipConfig {
            join: cluster.join.clone(),
            learner_only: cluster.join_learner_only,
            discover: cluster.discover.clone(),
            expect: usize::try_from(cluster.expect).unwrap_or(usize::MAX),
            wait: cluster.bootstrap == "wait",
            auto_promote: !cluster.manual_promotion,
            promote_after: Duration::from_millis(cluster.promote_after_ms),
            orchestrator: stateful_set.map(StatefulSet::initial_members),
        },
        writes: WriteLimits {
            in_flight_max: permits(cluster.writes_in_flight_max),
            waiting_per_organization_max: permits(cluster.writes_waiting_per_org_max),
            waiting_max: permits(cluster.writes_waiting_max),
            apply_lag_max: cluster.apply_lag_entries_max,
        },
    }
}

fn storage_limits(storage: &config::Storage) -> StorageLimits {
    let mib = |mib: u64| mib.saturating_mul(1 << 20);
    StorageLimits {
        stall: Duration::from_millis(storage.disk_stall_ms),
        stall_restart: Duration::from_secs(storage.disk_stall_restart_s),
        free_bytes_min: mib(storage.disk_free_mib_min),
        free_percent_min: storage.disk_free_percent_min,
        ballast_bytes_max: mib(storage.ballast_mib),
        log_bytes_max: mib(storage.log_mib_max),
        comparison_interval: Duration::from_secs(storage.comparison_interval_s),
        scrub_interval: Duration::from_secs(storage.scrub_interval_s),
        scrub_bytes_per_second: mib(storage.scrub_mib_per_s),
    }
}

fn permits(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn observer(
    config: &Config,
    registry: &Registry,
    service: &Service,
    problems: ProblemRegistry,
) -> Result<observer::Observer, ServeError> {
    let metrics = observer::Metrics::register(registry)
        .map_err(|error| ServeError::Failed(error.to_string()))?;
    memory::set_budget(config, &metrics.memory);
    Ok(observer::Observer {
        node_name: config.mesh.node_name.clone(),
        peer_errors: observer::PeerErrors::new(problems, metrics.nodes_refused.clone()),
        metrics,
        peers: observer::Peers::default(),
        ports: observer::Ports::default(),
        service: service.clone(),
    })
}
