//! The observer's Prometheus metrics.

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
    pub changes_journalled: IntCounter,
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
    /// Documents that connected devices have and the cluster doesn't have yet. May be slightly stale.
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

impl Metrics {
    /// Creates the metrics and adds them to the registry.
    ///
    /// # Errors
    /// The registry already has metrics with these names.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |name: &str, help: &str| -> Result<IntCounter, prometheus::Error> {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone()))?;
            Ok(counter)
        };
        let gauge = |name: &str, help: &str| -> Result<IntGauge, prometheus::Error> {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone()))?;
            Ok(gauge)
        };
        Ok(Self {
            gaps: Gaps::default(),
            memory: MemoryBudget::register(registry)?,
            frames: counter("peat_mesh_frames_total", "Frames received from devices.")?,
            frames_ignored: counter(
                "peat_mesh_frames_ignored_total",
                "Received frames of types that the observer ignores.",
            )?,
            frames_malformed: counter(
                "peat_mesh_frames_malformed_total",
                "Received frames with a malformed payload.",
            )?,
            changes_observed: counter(
                "peat_mesh_changes_observed_total",
                "Changes, snapshots and tombstones that were new to the observer.",
            )?,
            changes_journalled: counter(
                "peat_mesh_changes_journalled_total",
                "Observed events that the cluster journaled.",
            )?,
            changes_known: counter(
                "peat_mesh_changes_known_total",
                "Observed events that the cluster already had.",
            )?,
            snapshots_known: counter(
                "peat_mesh_snapshots_known_total",
                "Received document snapshots that were skipped because their heads were already known.",
            )?,
            answers: counter("peat_mesh_answers_total", "Sync replies generated for devices.")?,
            documents_unanswered: counter(
                "peat_mesh_documents_unanswered_total",
                "Times a document was put on hold because it was over a quota, too large, or corrupt.",
            )?,
            links: gauge("peat_mesh_links", "Open connections to devices.")?,
            links_unanswered: counter(
                "peat_mesh_links_unanswered_total",
                "Connections that were closed and reopened because the device did not respond.",
            )?,
            documents_behind: gauge(
                "peat_mesh_documents_behind",
                "Documents that connected devices have and the cluster does not have yet.",
            )?,
            nodes_refused: gauge(
                "peat_mesh_nodes_refused",
                "Reachable devices that the gateway cannot connect to. See the log or /health for the reason.",
            )?,
            formations: gauge("peat_mesh_formations", "Formations being observed.")?,
            restarts: counter(
                "peat_mesh_restarts_total",
                "Times an organization's observer restarted because the outcome of a proposal was unknown.",
            )?,
            journal_waits: counter(
                "peat_mesh_journal_waits_total",
                "Times a batch had to wait because the journal was full or the cluster had no leader.",
            )?,
        })
    }
}
