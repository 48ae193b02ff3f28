//! Handles peer queries about this node's vitals, backups and observed formations.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use peat_gateway_api::{ApiSettings, ServerCertificate, Ui};
use peat_gateway_cluster::{Handle, PeerQueryHandler};
use peat_gateway_control::backup::{BackupControl, Backups};
use peat_gateway_control::vitals::{MemberQuery, Vitals};
use peat_gateway_observer::{Gaps, Observer, Peers};

struct LocalQueryHandler {
    handle: Handle,
    started: Instant,
    certificate: Option<ServerCertificate>,
    ui: Ui,
    backups: Option<Arc<BackupControl>>,
    gaps: Gaps,
    peers: Peers,
}

/// Handles peer queries until the returned value is dropped.
pub(super) fn start(
    handle: &Handle,
    api: &ApiSettings,
    backups: &Backups,
    observer: &Observer,
) -> Arc<dyn PeerQueryHandler> {
    let handler: Arc<dyn PeerQueryHandler> = Arc::new(LocalQueryHandler {
        handle: handle.clone(),
        started: Instant::now(),
        certificate: api.certificate.clone(),
        ui: api.ui.clone(),
        backups: backups.control.clone(),
        gaps: observer.metrics.gaps.clone(),
        peers: observer.peers.clone(),
    });
    handle.set_query_handler(&handler);
    handler
}

impl PeerQueryHandler for LocalQueryHandler {
    fn answer(&self, query: &str) -> Option<String> {
        match serde_json::from_str(query).ok()? {
            MemberQuery::Vitals => return serde_json::to_string(&self.vitals()).ok(),
            MemberQuery::Completeness => {
                return serde_json::to_string(&self.gaps.report(&self.peers)).ok();
            }
            MemberQuery::BackUpNow => self.backups.iter().for_each(|backups| backups.request()),
            MemberQuery::Backups => {}
        }
        let backups = self.backups.as_ref().zip(self.handle.cluster_id());
        let status =
            backups.map(|(backups, cluster)| backups.status(cluster, self.handle.node_id()));
        serde_json::to_string(&status).ok()
    }
}

impl LocalQueryHandler {
    fn vitals(&self) -> Vitals {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let unix_ms = |time: SystemTime| ms(time.duration_since(UNIX_EPOCH).unwrap_or_default());
        let health = self.handle.health();
        Vitals {
            uptime_ms: ms(self.started.elapsed()),
            disk_free_bytes: health.space.free_bytes,
            disk_total_bytes: health.space.total_bytes,
            clock_offset_ms: health.clock_offset_ms,
            peer_certificate_expires_at: self.handle.peer_certificate_expires().map(unix_ms),
            api_certificate_expires_at: self
                .certificate
                .as_ref()
                .map(ServerCertificate::expires)
                .map(unix_ms),
            ui: self.ui.hash(),
        }
    }
}
