//! Counts a device's traffic, and holds it to the operator's budget. Times are Unix times in ms.

use peat_gateway_mesh::link::LinkStats;
use peat_gateway_state::record::{DeviceLinkSettings, LinkReport};

/// A device's counters and settings.
#[derive(Default)]
pub(super) struct Account {
    pub(super) report: LinkReport,
    pub(super) settings: DeviceLinkSettings,
    /// Unix time in ms at which a packet last arrived.
    pub(super) heard_at: u64,
    /// The expected cost of the requests since the last round, which the report doesn't include yet.
    reserved_bytes: u64,
}

impl Account {
    /// Adds a link's traffic between two samples. If it `is_charged`, it counts against the budget.
    pub(super) fn record(
        &mut self,
        before: &LinkStats,
        after: &LinkStats,
        is_charged: bool,
        now: u64,
    ) {
        let received = after.received_bytes.saturating_sub(before.received_bytes);
        let sent = after.sent_bytes.saturating_sub(before.sent_bytes);
        let report = &mut self.report;
        report.received_bytes += received;
        report.sent_bytes += sent;
        report.sent_packets += after.sent_packets.saturating_sub(before.sent_packets);
        report.lost_packets += after.lost_packets.saturating_sub(before.lost_packets);
        if received > 0 {
            self.heard_at = now;
        }
        if is_charged {
            report.budget_spent_bytes = report.spent_bytes_at(now) + received + sent;
            report.budget_hour = now / LinkReport::BUDGET_PERIOD_MS;
            self.reserved_bytes = 0;
        }
    }

    pub(super) fn reserve(&mut self, bytes: u64) {
        self.reserved_bytes = self.reserved_bytes.saturating_add(bytes);
    }

    /// Whether requests have been sent since the last round.
    pub(super) fn has_reservation(&self) -> bool {
        self.reserved_bytes > 0
    }

    /// Returns what is left of this hour's budget; `None` if there is no budget.
    pub(super) fn remaining_bytes(&self, now: u64) -> Option<u64> {
        let budget = self.settings.hourly_budget_bytes?;
        Some(budget.saturating_sub(self.report.spent_bytes_at(now)))
    }

    /// Returns what new requests may cost; `None` if there is no budget.
    pub(super) fn available_bytes(&self, now: u64) -> Option<u64> {
        Some(self.remaining_bytes(now)?.saturating_sub(self.reserved_bytes))
    }

    /// Returns the time of an operator's request for a check, unless a check has covered it.
    pub(super) fn requested_check(&self) -> Option<u64> {
        self.settings.check_requested_at.filter(|at| Some(*at) > self.report.checked_at)
    }
}
