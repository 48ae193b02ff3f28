//! Decides how a device's message is treated: whether it is live or backlog, and whether a probe follows it.

use peat_gateway_state::ids::DocumentKey;

use super::Tracker;
use crate::device::check::{Check, position_of};
use crate::device::checker::Cause;
use crate::device::outstanding::Source;
use crate::device::{Handling, Mention, is_critical};
use crate::reply::LinkId;

/// Maximum number of listed documents that are probed per check.
const PROBED_LIST_DOCUMENTS_MAX: usize = 100;

impl Tracker {
    /// Classifies a message before it is processed.
    pub(in crate::device) fn classify(
        &self,
        link: LinkId,
        document: &DocumentKey,
        mention: Mention,
    ) -> Handling {
        let is_local = self.meter.is_local();
        let is_critical = is_critical(document);
        let connection = self.connection.as_ref().filter(|connection| connection.link == link);
        let check = self.checker.check().filter(|_| connection.is_some());
        let position = check.map(|_| position_of(document));
        let is_listed = mention.is_listed
            || check.zip(position).is_some_and(|(check, position)| check.expects(position));
        let is_opening = connection.is_some_and(|connection| connection.is_opening);
        // A device also pushes what a peer merely confirms, so its first report proves nothing about the version's age.
        let may_be_old = self.checker.cause() >= Some(Cause::Connect)
            && check.zip(position).is_some_and(|(check, position)| check.may_await(position));
        let continued = self.outstanding.continued(document, link);
        let source = continued.unwrap_or_else(|| {
            let is_excess = if is_critical {
                connection
                    .zip(self.meter.window())
                    .is_some_and(|(one, window)| one.critical_pushes >= window)
            } else {
                self.is_pushing_backlog()
            };
            // A device that batches its changes lists them unasked.
            let is_requested = is_listed && self.checker.is_waiting();
            let may_be_backlog = is_opening && may_be_old && !is_critical;
            let needs_probe = if is_requested {
                self.probes_listed(check, position)
            } else {
                is_local || !(is_excess || may_be_backlog)
            };
            let is_backlog = is_listed || is_excess;
            Source { link, is_backlog, needs_probe }
        });
        let is_receiving = connection.is_some_and(|connection| {
            let has_queue =
                connection.sample.stats.frames_expected > 0 || connection.late_frames > 0;
            has_queue || (self.meter.is_busy && !is_local)
        });
        Handling {
            source,
            position,
            is_listed,
            is_response: continued.is_some(),
            is_critical,
            may_be_live: !is_listed && !is_opening && !may_be_old,
            is_receiving,
            round_trip: self.meter.round_trip(),
            probe_delay: self.meter.background_delay(if mention.is_snapshot {
                mention.bytes
            } else {
                0
            }),
        }
    }

    /// Whether a change in a list is probed, because the list may have suppressed the next one. A few updates are
    /// probably of documents that the device is still writing. Many are a backlog, as new documents are.
    fn probes_listed(&self, check: Option<&Check>, position: Option<u64>) -> bool {
        let Some((check, position)) = check.zip(position) else { return self.meter.is_local() };
        let limit = self.meter.window().unwrap_or(usize::MAX).min(PROBED_LIST_DOCUMENTS_MAX);
        let is_small = self.meter.is_local() && check.documents() < PROBED_LIST_DOCUMENTS_MAX;
        is_small || (check.probed < limit && !check.is_missing(position))
    }
}
