//! Chooses the cheapest request that removes a device's doubts, and decides when the link can afford it. (ADR 0073)
//!
//! If each event sent its own request, a burst during a check would start a second one, whose list would look like
//! another burst. So events only record doubt, and this is the one place that turns it into requests.

use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

use super::Tracker;
use crate::device::check::{Check, position_of};
use crate::device::checker::Cause;
use crate::moment::Moment;
use crate::reply::LinkId;

/// How long a push waits for its probe on a local network. After that, a check is cheaper.
const LOCAL_PROBE_WAIT_MAX: Duration = Duration::from_secs(10);
/// The same on other links.
const PROBE_WAIT_MAX: Duration = Duration::from_secs(120);

impl Tracker {
    /// Takes up to `limit` documents to probe on a link.
    pub(in crate::device) fn take_probes(
        &mut self,
        link: LinkId,
        limit: usize,
        now: Instant,
    ) -> Vec<DocumentKey> {
        let wait_max = if self.meter.is_local() { LOCAL_PROBE_WAIT_MAX } else { PROBE_WAIT_MAX };
        if self.doubts.pushed.expire(wait_max, now) {
            self.doubts.add_possible_loss(now);
        }
        self.doubts.pushed.take_due(link, limit, now)
    }

    /// Starts or extends a check, if anything needs one. Call it only between requests.
    pub(super) fn plan(&mut self, now: Moment) {
        match self.due_check(now.instant) {
            Some(cause) => self.start_check(cause, now),
            None => self.checker.start_spot_check_if_due(now),
        }
        if self.checker.check().is_some_and(Check::is_keys_only) {
            return;
        }
        self.outstanding.refetch_due(
            now.instant,
            |link| !self.links.contains(&link),
            |document, was_dropped| {
                self.checker.check_or_start(now).refetch(position_of(document), !was_dropped);
            },
        );
        if self.checker.check().is_some() {
            return;
        }
        let patience = self.checker.schedule.patience();
        if let Some(positions) = self.doubts.listed.take_due(patience, now.instant) {
            self.checker.list_again(&positions, self.is_unlimited(now), now);
        } else if std::mem::take(&mut self.held.is_due) {
            self.compare_keys(now);
        }
    }

    /// Starts or restarts a check of all documents.
    pub(super) fn start_check(&mut self, cause: Cause, now: Moment) {
        // A device that has just connected may have many more documents than at its last check.
        let is_unlimited = cause != Cause::Connect && self.is_unlimited(now);
        self.checker.start(cause, is_unlimited, now);
        let is_awaited =
            self.doubts.probable_loss_until().is_some() || matches!(cause, Cause::Request(_));
        self.doubts.listed.record_check_start(is_awaited);
    }

    /// Returns why a check of all documents has to start, or to start over.
    fn due_check(&self, now: Instant) -> Option<Cause> {
        let requested = self.account.requested_check().map(Cause::Request);
        if requested > self.checker.cause() {
            return requested;
        }
        let bursts = &self.connection.as_ref()?.bursts;
        let schedule = &self.checker.schedule;
        let is_uncovered = |until: Instant| until <= now && !self.checker.covers(until);
        let is_urgent = self.doubts.probable_loss_until().is_some_and(is_uncovered)
            && schedule.allows_urgent_check(bursts, now);
        // Only a probable loss is worth starting over.
        if !is_urgent && self.checker.cause().is_some() {
            return None;
        }
        if is_urgent || schedule.is_check_due(&self.meter, now) {
            return Some(Cause::Doubt);
        }
        let is_precaution =
            self.doubts.possible_loss_until().is_some() && schedule.allows_precaution(bursts, now);
        is_precaution.then_some(Cause::Precaution)
    }

    /// Finds out which documents the device has, with a full check if it can't describe them otherwise.
    fn compare_keys(&mut self, now: Moment) {
        if self.checker.compares_fingerprints() {
            self.checker.check_or_start(now).start_keys_only(self.held.digest);
        } else {
            self.start_check(Cause::Doubt, now);
        }
    }
}
