//! What a device's messages add to its outstanding documents, its doubts and its check.

use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

use super::Tracker;
use crate::device::check::position_of;
use crate::device::checker::Sentinel;
use crate::device::outstanding::{Pending, Source};
use crate::device::rhythm::Timing;
use crate::device::{Effect, Handling, Mention, expires};
use crate::reply::LinkId;

impl Tracker {
    /// Records what became of a message.
    pub(in crate::device) fn record_message(
        &mut self,
        document: &DocumentKey,
        mention: Mention,
        handling: Handling,
        mut effect: Effect,
        now: Instant,
    ) {
        let Effect { has_events, is_change, is_active, .. } = effect;
        let link = handling.source.link;
        if is_change || has_events {
            self.excess.record_change(mention.bytes);
        }
        let is_announced =
            matches!(effect.pending, Some(Pending::Requested(_) | Pending::Deferred));
        let is_news = has_events || (is_announced && !handling.is_response);
        if has_events {
            // Progress restarts the entry's clock.
            self.outstanding.remove(document);
        }
        self.record_pending(document, effect.pending.take(), handling.source, now);
        let is_entry = handling.is_listed && self.checker.is_waiting();
        let is_writing = self.connection.as_ref().is_some_and(|one| one.rhythm.is_writing());
        // The update that a list suppresses may be the document's last, so that no later one makes up for it.
        let may_hide_update = is_entry && is_active && is_writing;
        if !has_events && !may_hide_update {
            self.doubts.pushed.record_repetition(document, now);
        } else if handling.source.needs_probe {
            self.record_push(link, document, handling.probe_delay, now);
        }
        let Some(connection) = self.connection.as_mut().filter(|one| one.link == link) else {
            return;
        };
        connection.liveness.has_documents = true;
        connection.liveness.has_pushed |= !handling.is_listed;
        if has_events {
            connection.liveness.record_progress();
        }
        let has_content = mention.is_snapshot || has_events;
        self.meter.record_message(mention.bytes, handling.is_listed, has_content);
        if self.checker.is_waiting() {
            connection.rhythm.record_list(now + self.meter.drain_time());
        }
        // The offers that follow a connect spare the check an entry, and start the same cooldown.
        let is_offer = connection.is_opening && !is_news && !handling.is_response;
        match handling.position {
            Some(position) if is_entry => self.doubts.listed.record_entry(position, now),
            Some(position) if is_offer => self.doubts.listed.record_offer(position, now),
            _ => {}
        }
        if is_entry {
            self.checker.record_listed(is_news, now);
        } else if is_news || !handling.is_listed {
            self.record_unlisted(document, mention, handling, &effect, is_news, now);
        }
        self.record_report(document, mention, handling, is_news, now);
        if let Some(check) = self.checker.check_mut().filter(|_| handling.is_listed) {
            check.probed +=
                usize::from((is_news || may_hide_update) && handling.source.needs_probe);
        }
    }

    /// Records a message on the primary link that no list explains: a push, a poll or a response.
    fn record_unlisted(
        &mut self,
        document: &DocumentKey,
        mention: Mention,
        handling: Handling,
        effect: &Effect,
        is_news: bool,
        now: Instant,
    ) {
        let Some(connection) = &mut self.connection else { return };
        let timing = if effect.is_change && !handling.is_response {
            connection.rhythm.record_push(document, now)
        } else {
            Timing::Sporadic
        };
        connection.bursts.record_message(timing, handling.is_response, is_news, now);
        let is_push = !handling.is_response && (is_news || mention.is_snapshot);
        if is_push && is_news {
            self.doubts.listed.record_push(|| position_of(document), effect.is_irregular, now);
        }
        connection.excess_pushes += usize::from(is_push);
        connection.critical_pushes += usize::from(is_push && handling.is_critical);
        if is_push && !handling.source.needs_probe {
            // The check that follows a connect skips the documents that the device has pushed.
            let is_skipped = connection.is_opening || self.checker.is_starting();
            if is_skipped && is_news {
                self.doubts.listed.add(position_of(document));
            }
            if !is_skipped {
                self.doubts.add_possible_loss(now);
            }
        }
    }

    /// Records that the device has reported its version of a document on the primary link.
    fn record_report(
        &mut self,
        document: &DocumentKey,
        mention: Mention,
        handling: Handling,
        is_news: bool,
        now: Instant,
    ) {
        if handling.position.is_some() || self.checker.sentinel.is_none() {
            let position = handling.position.unwrap_or_else(|| position_of(document));
            let sentinel = Sentinel { expires: expires(document), bytes: mention.bytes, position };
            self.checker.sentinel = Some(self.checker.sentinel.unwrap_or(sentinel).min(sentinel));
        }
        if let Some(position) = handling.position {
            self.checker.record_report(position, is_news, now);
            if is_news && !handling.is_response {
                self.doubts.record_found();
            }
        }
    }

    /// Records a new version of a document, after which the device may suppress the next.
    pub(in crate::device) fn record_push(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        probe_delay: Duration,
        now: Instant,
    ) {
        if !self.doubts.pushed.add(link, document, probe_delay, now) {
            self.doubts.add_possible_loss(now);
        }
    }

    /// Records why a document isn't stored, or that it is.
    pub(in crate::device) fn record_pending(
        &mut self,
        document: &DocumentKey,
        pending: Option<Pending>,
        source: Source,
        now: Instant,
    ) {
        let Some(pending) = pending else { return self.outstanding.remove(document) };
        if !self.outstanding.insert(document, pending, source, now) {
            self.doubts.add_probable_loss(now, self.doubts.lost_documents() + 1);
        }
    }
}
