//! What a tracker reports about its device.

use std::time::Instant;

use peat_gateway_state::record::LinkReport;

use super::{Check, QUEUED_REPLIES_MAX, Tracker};

/// A device's state, as the API shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeviceSummary {
    /// The documents that the device has announced and the gateway hasn't stored.
    pub outstanding: u64,
    /// Unix time in ms at which a packet last arrived.
    pub heard_at: u64,
    pub report: LinkReport,
}

impl Tracker {
    /// Computes the device's state. The formation's completeness is derived from this alone.
    pub(in crate::device) fn summary(&self, now: Instant) -> DeviceSummary {
        let connection = self.connection.as_ref();
        let late_frames = connection.map_or(0, |one| one.late_frames);
        let queued = connection.map_or(0, |one| one.sample.queued_replies);
        let is_cut_short = connection.is_some_and(|one| one.bursts.is_writing())
            && (self.meter.seems_lost() || self.is_pushing_backlog());
        // These describe the same documents, each as far as it knows them.
        let listed = self.checker.check().map_or(0, Check::outstanding);
        let unnamed =
            listed.max(self.doubts.lost_documents()).max(late_frames).max(is_cut_short.into());
        let outstanding = self.outstanding.count(now, !self.links.is_empty()) + unnamed;
        let mut report = self.account.report.clone();
        // The keys that an earlier leader reported last as long as its count, or until the device connects.
        let is_kept = outstanding > 0 || report.undelivered.is_some();
        let inherited = report.outstanding_sample.take().filter(|_| is_kept);
        let own = self.outstanding.sample(now, !self.links.is_empty());
        report.outstanding_sample = Some(own).filter(|keys| !keys.is_empty()).or(inherited);
        report.is_checking = if connection.is_some() {
            self.doubts.is_urgent() || self.account.requested_check().is_some()
        } else {
            self.awaited_until.is_some_and(|until| now < until)
        };
        // A device that hasn't connected to this leader keeps the figures that an earlier one measured.
        report.round_trip_ms = self.meter.round_trip_ms().or(report.round_trip_ms);
        report.capacity_bytes_per_second =
            self.meter.capacity().or(report.capacity_bytes_per_second);
        DeviceSummary {
            outstanding: outstanding.max(if queued >= QUEUED_REPLIES_MAX { queued } else { 0 }),
            heard_at: self.account.heard_at,
            report,
        }
    }
}
