//! Handles peer queries about this node's vitals, problems, backups, diagnostics, CRLs, observed formations and
//! what it can reach.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use peat_gateway_api::{ApiSettings, Server, ServerCertificate, Ui};
use peat_gateway_api_types::{Diagnostics, Vitals};
use peat_gateway_backup::{BackupControl, BackupStatus, Backups};
use peat_gateway_cluster::{Handle, PeerQueryHandler};
use peat_gateway_config::{Config, recent_problems};
use peat_gateway_control::cluster::overrides::Overrides;
use peat_gateway_control::cluster::vitals::MemberQuery;
use peat_gateway_control::formations::BoundPorts;
use peat_gateway_control::monitoring::notifiers::{NodeProblem, PROBLEMS_QUERY};
use peat_gateway_control::monitoring::problems::of_node as problems_of_node;
use peat_gateway_control::providers::Providers;
use peat_gateway_host::blocking::block_on;
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_observer::{Gaps, Observer, Peers};

use super::reachability::{self, Examiner};

/// Maximum size of the metrics in diagnostics, which must fit in a peer message. Larger metrics are omitted.
const METRICS_BYTES_MAX: usize = 4 << 20;

struct LocalQueryHandler {
    configuration: BTreeMap<String, Option<String>>,
    overrides: Overrides,
    server: Server,
    problems: ProblemRegistry,
    handle: Handle,
    started: Instant,
    certificate: Option<ServerCertificate>,
    ui: Ui,
    backups: Option<Arc<BackupControl>>,
    gaps: Gaps,
    peers: Peers,
    ports: BoundPorts,
    providers: Providers,
    examiner: Examiner,
    runtime: tokio::runtime::Handle,
}

/// Handles peer queries until the returned value is dropped.
pub(super) fn start(
    config: &Config,
    handle: &Handle,
    server: &Server,
    api: &ApiSettings,
    backups: &Backups,
    observer: &Observer,
    examiner: &Examiner,
) -> Arc<dyn PeerQueryHandler> {
    let handler: Arc<dyn PeerQueryHandler> = Arc::new(LocalQueryHandler {
        configuration: config.redacted(),
        overrides: Overrides::of(config),
        server: server.clone(),
        problems: api.notices.clone(),
        handle: handle.clone(),
        started: Instant::now(),
        certificate: api.certificate.clone(),
        ui: api.ui.clone(),
        backups: backups.control.clone(),
        gaps: observer.metrics.gaps.clone(),
        peers: observer.peers.clone(),
        ports: observer.service.formations.bound_ports().clone(),
        providers: observer.service.providers.clone(),
        examiner: examiner.clone(),
        runtime: tokio::runtime::Handle::current(),
    });
    handle.set_query_handler(&handler);
    handler
}

impl PeerQueryHandler for LocalQueryHandler {
    fn answer(&self, query: &str) -> Option<String> {
        if serde_json::from_str::<&str>(query).is_ok_and(|name| name == PROBLEMS_QUERY) {
            return serde_json::to_string(&self.problems()).ok();
        }
        let Ok(parsed) = serde_json::from_str(query) else {
            let examining = Box::pin(reachability::respond(&self.examiner, query));
            let reached = block_on(&self.runtime, examining).ok()?;
            return reached.or_else(|| {
                block_on(&self.runtime, Box::pin(self.providers.respond_about_crls(query))).ok()?
            });
        };
        match parsed {
            MemberQuery::Vitals => return serde_json::to_string(&self.vitals()).ok(),
            MemberQuery::Diagnostics => return serde_json::to_string(&self.diagnostics()).ok(),
            MemberQuery::Health => return serde_json::to_string(&self.server.health()).ok(),
            MemberQuery::Completeness => {
                return serde_json::to_string(&self.gaps.report(&self.peers)).ok();
            }
            MemberQuery::Overrides => return serde_json::to_string(&self.overrides).ok(),
            MemberQuery::MeshPorts => return self.ports.report(),
            MemberQuery::BackUpNow => self.backups.iter().for_each(|backups| backups.request()),
            MemberQuery::Backups => {}
        }
        serde_json::to_string(&self.backup_status()).ok()
    }
}

impl LocalQueryHandler {
    fn backup_status(&self) -> Option<BackupStatus> {
        Some(self.backups.as_ref()?.status(self.handle.cluster_id()?, self.handle.node_id()))
    }

    /// Returns this node's own problems.
    fn problems(&self) -> Vec<NodeProblem> {
        problems_of_node(&self.problems).into_iter().map(NodeProblem::from).collect()
    }

    fn diagnostics(&self) -> Diagnostics {
        let (metrics, metrics_problem) = match self.server.metrics() {
            Ok(text) if text.len() <= METRICS_BYTES_MAX => {
                (Some(String::from_utf8_lossy(&text).into_owned()), None)
            }
            Ok(_) => (
                None,
                Some(format!("they exceed {METRICS_BYTES_MAX} bytes; read /metrics on this node")),
            ),
            Err(error) => (None, Some(error.to_string())),
        };
        Diagnostics {
            health: self.server.health(),
            configuration: self.configuration.clone(),
            metrics,
            metrics_problem,
            recent_problems: recent_problems(),
        }
    }

    fn vitals(&self) -> Vitals {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let unix_ms = |time: SystemTime| ms(time.duration_since(UNIX_EPOCH).unwrap_or_default());
        let health = self.handle.health();
        let fingerprints = self.handle.peer_fingerprints();
        Vitals {
            uptime_ms: ms(self.started.elapsed()),
            disk_free_bytes: health.space.free_bytes,
            disk_total_bytes: health.space.total_bytes,
            clock_offset_ms: health.clock_offset_ms,
            peer_certificate_expires_at: self.handle.peer_certificate_expires().map(unix_ms),
            peer_certificate_sha256: fingerprints.as_ref().map(|loaded| loaded.certificate.clone()),
            peer_cas_sha256: fingerprints.map(|loaded| loaded.cas).unwrap_or_default(),
            api_certificate_expires_at: self
                .certificate
                .as_ref()
                .map(ServerCertificate::expires)
                .map(unix_ms),
            ui: self.ui.hash(),
        }
    }
}
