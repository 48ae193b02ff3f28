//! The observer's Prometheus metrics.

use peat_gateway_host::metrics::{Definition, catalog};
use prometheus::{IntCounter, IntGauge, Registry};

use super::gaps::Gaps;
use super::memory::MemoryBudget;

/// The `peat_mesh_*` counters and gauges. Registered once per process, across changes of leader.
/// Cheap to clone.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// Frames received, with each batch entry counted individually.
    pub frames: IntCounter,
    /// Frames of types that the observer ignores.
    pub frames_ignored: IntCounter,
    /// Frames with a malformed payload.
    pub frames_malformed: IntCounter,
    /// Changes, snapshots and tombstones that were new to the observer.
    pub changes_observed: IntCounter,
    /// Events that the cluster journaled.
    pub changes_journaled: IntCounter,
    /// Events that the cluster already had.
    pub changes_known: IntCounter,
    /// Snapshots that were skipped because their heads were already known.
    pub snapshots_known: IntCounter,
    /// Replies to sync messages that the observer has generated.
    pub answers: IntCounter,
    /// Times a document was put on hold because it was over a quota, too large, or corrupt.
    pub documents_unanswered: IntCounter,
    /// Open connections to devices.
    pub links: IntGauge,
    /// Connections that were closed because the device didn't respond.
    pub links_unanswered: IntCounter,
    /// Documents that devices have announced and the cluster doesn't have yet. May be slightly stale.
    pub documents_behind: IntGauge,
    /// Devices that are reachable but that the gateway can't connect to.
    pub nodes_refused: IntGauge,
    /// Formations that are observed.
    pub formations: IntGauge,
    /// Times an organization's observer restarted because the outcome of a proposal was unknown.
    pub restarts: IntCounter,
    /// Times a batch had to wait because the journal was full or the cluster had no leader.
    pub journal_waits: IntCounter,
    /// The input that was skipped, from which each formation's completeness is derived.
    pub gaps: Gaps,
    /// The memory that all formations share, and its use.
    pub memory: MemoryBudget,
}

/// Counts a formation as observed until it is dropped, however its task exits.
pub(crate) struct ObservedFormation(IntGauge);

impl Drop for ObservedFormation {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Metrics {
    pub(crate) fn count_formation(&self) -> ObservedFormation {
        self.formations.inc();
        ObservedFormation(self.formations.clone())
    }

    /// Creates the metrics and adds them to the registry.
    ///
    /// # Errors
    /// The registry already has metrics with these names.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |metric: Definition| -> Result<IntCounter, prometheus::Error> {
            let counter = metric.int_counter();
            registry.register(Box::new(counter.clone()))?;
            Ok(counter)
        };
        let gauge = |metric: Definition| -> Result<IntGauge, prometheus::Error> {
            let gauge = metric.int_gauge();
            registry.register(Box::new(gauge.clone()))?;
            Ok(gauge)
        };
        Ok(Self {
            gaps: Gaps::default(),
            memory: MemoryBudget::register(registry)?,
            frames: counter(catalog::MESH_FRAMES)?,
            frames_ignored: counter(catalog::MESH_FRAMES_IGNORED)?,
            frames_malformed: counter(catalog::MESH_FRAMES_MALFORMED)?,
            changes_observed: counter(catalog::MESH_CHANGES_OBSERVED)?,
            changes_journaled: counter(catalog::MESH_CHANGES_JOURNALLED)?,
            changes_known: counter(catalog::MESH_CHANGES_KNOWN)?,
            snapshots_known: counter(catalog::MESH_SNAPSHOTS_KNOWN)?,
            answers: counter(catalog::MESH_ANSWERS)?,
            documents_unanswered: counter(catalog::MESH_DOCUMENTS_UNANSWERED)?,
            links: gauge(catalog::MESH_LINKS)?,
            links_unanswered: counter(catalog::MESH_LINKS_UNANSWERED)?,
            documents_behind: gauge(catalog::MESH_DOCUMENTS_BEHIND)?,
            nodes_refused: gauge(catalog::MESH_NODES_REFUSED)?,
            formations: gauge(catalog::MESH_FORMATIONS)?,
            restarts: counter(catalog::MESH_RESTARTS)?,
            journal_waits: counter(catalog::MESH_JOURNAL_WAITS)?,
        })
    }
}
