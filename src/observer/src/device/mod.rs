//! What the gateway knows about each device of a formation, and what it asks of it. No IO. (ADR 0061, 0073)
//!
//! ```text
//!  messages ─┬─► outstanding: announced, and not stored ──┬──► summary ──► completeness
//!            └─► doubts: perhaps written, not announced ──┘
//!                   └──► planner ──► a probe, a list or a check, one request at a time
//!                           ▲
//!  samples ───► meter ──────┼──► liveness ──► probes, reminders, redials
//!                           └──► pace of replies
//! ```
//!
//! A device's state outlasts its connections. A new leader starts from the stored summaries.

mod account;
mod background;
mod bursts;
mod check;
mod checker;
mod collections;
mod dismissal;
mod doubts;
mod excess;
mod held;
mod identities;
mod liveness;
mod message;
mod meter;
mod outstanding;
mod over_quota;
mod positions;
mod rhythm;
mod schedule;
#[cfg(test)]
mod tests;
pub(crate) mod timing;
mod tracker;

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use automerge::ChangeHash;
use peat_gateway_mesh::frame::Frame;
use peat_gateway_mesh::link::LinkStats;
use peat_gateway_state::ids::{DocumentKey, PublicKey};
use peat_gateway_state::record::{LinkSettings, PEERS_PER_FORMATION_MAX};

use crate::memory::MemoryBudget;
use crate::moment::Moment;
use crate::reply::LinkId;
use check::Check;
pub(crate) use check::{Index, Response, position_of};
use checker::Cause;
pub(crate) use collections::{expires, is_critical};
pub(crate) use identities::Identities;
pub(crate) use liveness::LinkTraits;
pub(crate) use message::{Effect, Handling, Mention};
pub(crate) use meter::{Pace, Sample};
pub(crate) use outstanding::{Pending, Source};
use tracker::Tracker;
pub(crate) use tracker::{DeviceSummary, OPENING_TIME};

/// How long the index is kept after its last use. Devices tend to reconnect together.
const INDEX_RETENTION: Duration = Duration::from_secs(300);

/// What to do on a device's link.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Send a reconciliation request.
    Request(Frame),
    /// Probe any document, or call [`Devices::cancel_probe`].
    Probe,
    /// Request a document's changes again, on the link that announced them.
    Remind(LinkId, DocumentKey),
    /// Close the link, because the device doesn't respond.
    TimeOut,
    /// Close the link, because the device may have lost track of it.
    Redial,
    /// Record whether the device pushes its documents.
    RecordPushing(bool),
}

/// The devices of one formation. A device has a tracker for each of its keys.
pub(crate) struct Devices {
    pub(crate) identities: Identities,
    memory: MemoryBudget,
    trackers: HashMap<PublicKey, Tracker>,
    keys: HashMap<LinkId, PublicKey>,
    /// The disconnected devices with outstanding documents, which other devices may still deliver.
    absent: BTreeSet<PublicKey>,
    /// The links whose check may have moved on since [`Devices::take_progressed`].
    progressed: BTreeSet<LinkId>,
    /// The index, and when a check last needed it.
    index: Option<(Index, Instant)>,
    settings: Option<LinkSettings>,
    tracks_held: bool,
    vanished: Vec<(PublicKey, DocumentKey)>,
    /// Unix time in ms.
    started_at: u64,
}

impl Devices {
    pub(crate) fn new(memory: MemoryBudget, now: Moment) -> Self {
        Self {
            identities: Identities::default(),
            memory,
            trackers: HashMap::new(),
            keys: HashMap::new(),
            absent: BTreeSet::new(),
            progressed: BTreeSet::new(),
            index: None,
            settings: None,
            tracks_held: false,
            vanished: Vec::new(),
            started_at: now.unix_ms,
        }
    }

    fn tracker(&mut self, key: PublicKey, now: Instant) -> &mut Tracker {
        self.trackers.entry(key).or_insert_with(|| {
            let mut tracker = Tracker::new(&self.memory, key.0[0], now);
            tracker.account.settings =
                self.settings.as_ref().map(|all| all.of(&key)).unwrap_or_default();
            tracker.held.is_tracked = self.tracks_held;
            tracker
        })
    }

    fn of(&mut self, link: LinkId) -> Option<&mut Tracker> {
        self.trackers.get_mut(self.keys.get(&link)?)
    }

    /// Restores a device from an earlier leader's summary, in which `is_checking` marks a device that was connected.
    pub(crate) fn restore(&mut self, key: PublicKey, summary: DeviceSummary, now: Instant) {
        let tracker = self.tracker(key, now);
        let is_awaited = summary.report.is_checking;
        let round_trip = Duration::from_millis(summary.report.round_trip_ms.unwrap_or(0));
        tracker.awaited_until = is_awaited.then(|| now + timing::reconnect_time(round_trip));
        tracker.doubts.add_probable_loss(now, summary.outstanding);
        tracker.account.report = summary.report;
        tracker.account.heard_at = summary.heard_at;
        if summary.outstanding > 0 || is_awaited {
            self.absent.insert(key);
        }
    }

    /// Applies the operators' settings. The restored summaries already reflect the dismissals in the first ones.
    pub(crate) fn set_settings(&mut self, settings: LinkSettings) {
        let mut dismissed = Vec::new();
        for (key, tracker) in &mut self.trackers {
            let before = std::mem::replace(&mut tracker.account.settings, settings.of(key));
            if self.settings.is_some()
                && before.dismissed_at != tracker.account.settings.dismissed_at
            {
                dismissed.push(*key);
            }
        }
        self.settings = Some(settings);
        dismissed.iter().for_each(|key| self.dismiss(key));
    }

    /// Whether a link's device has yet to report its documents.
    pub(crate) fn is_checking(&self, link: LinkId) -> bool {
        let tracker = self.keys.get(&link).and_then(|key| self.trackers.get(key));
        tracker.is_some_and(|tracker| tracker.checker.cause() >= Some(Cause::Connect))
    }

    /// Returns the disconnected devices with outstanding documents.
    pub(crate) fn absent(&self) -> impl Iterator<Item = PublicKey> {
        self.absent.iter().copied()
    }

    /// Registers a new link.
    pub(crate) fn connect(&mut self, link: LinkId, key: PublicKey, now: Moment) {
        self.keys.insert(link, key);
        self.absent.remove(&key);
        let tracker = self.tracker(key, now.instant);
        tracker.links.push(link);
        tracker.account.report.connections += 1;
        tracker.account.heard_at = now.unix_ms;
    }

    /// Requests the device's documents on this link from now on.
    pub(crate) fn attach(&mut self, link: LinkId, traits: LinkTraits, sample: Sample, now: Moment) {
        if let Some(tracker) = self.of(link) {
            tracker.attach(link, traits, sample, now);
        }
    }

    /// Records that another connection to a link's device has ended.
    pub(crate) fn suspect(&mut self, link: LinkId, now: Instant) {
        if let Some(tracker) = self.of(link) {
            tracker.suspect(now);
        }
    }

    /// Removes a closed link, with its last sample. Returns another link of the device that must be attached.
    pub(crate) fn disconnect(
        &mut self,
        link: LinkId,
        sample: &Sample,
        now: Instant,
    ) -> Option<LinkId> {
        let key = self.keys.remove(&link)?;
        let tracker = self.trackers.get_mut(&key)?;
        tracker.links.retain(|open| *open != link);
        tracker.detach(link, sample, now);
        let remaining = tracker.links.last().copied();
        let successor = remaining.filter(|_| tracker.primary().is_none());
        if remaining.is_none() {
            self.absent.insert(key);
            self.evict();
        }
        successor
    }

    /// Drops the longest-absent device without outstanding documents, if there are more than the state remembers.
    fn evict(&mut self) {
        let is_idle = |(key, one): &(&PublicKey, &Tracker)| {
            one.links.is_empty() && !self.absent.contains(key)
        };
        if self.trackers.len() > 2 * PEERS_PER_FORMATION_MAX
            && let Some((&key, _)) =
                self.trackers.iter().filter(is_idle).min_by_key(|(_, one)| one.account.heard_at)
        {
            self.trackers.remove(&key);
        }
    }

    /// Classifies a message before it is processed. Returns `None` for a closed link.
    pub(crate) fn classify(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        mention: Mention,
    ) -> Option<Handling> {
        Some(self.of(link)?.classify(link, document, mention))
    }

    /// Records what became of a message.
    pub(crate) fn record_message(
        &mut self,
        document: &DocumentKey,
        mention: Mention,
        handling: Handling,
        effect: Effect,
        now: Instant,
    ) {
        let link = handling.source.link;
        if let Some(tracker) = self.of(link) {
            tracker.record_message(document, mention, handling, effect, now);
        }
        if handling.position.is_some() {
            self.progressed.insert(link);
        }
    }

    /// Records what became of a tombstone, or of a deferred snapshot, whose link may have closed since.
    pub(crate) fn record_pending(
        &mut self,
        key: PublicKey,
        link: LinkId,
        document: &DocumentKey,
        pending: Option<Pending>,
        now: Instant,
    ) {
        if let Some(tracker) = self.trackers.get_mut(&key) {
            let source = tracker.outstanding.source(document);
            let source = source.unwrap_or(Source { link, is_backlog: false, needs_probe: false });
            tracker.record_pending(document, pending, source, now);
        }
    }

    /// Returns how long the probe for a deferred snapshot has to wait; `None` if it needs none.
    pub(crate) fn probe_delay(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        bytes: usize,
    ) -> Option<Duration> {
        let tracker = self.of(link)?;
        let needs_probe =
            tracker.outstanding.source(document).is_none_or(|source| source.needs_probe);
        needs_probe.then(|| tracker.meter.background_delay(bytes))
    }

    /// Records that a document has new events. `is_known` tells whether the gateway now has a change.
    pub(crate) fn record_stored(
        &mut self,
        document: &DocumentKey,
        is_known: impl Fn(&ChangeHash) -> bool,
    ) {
        for key in &self.absent {
            if let Some(tracker) = self.trackers.get_mut(key) {
                tracker.outstanding.remove_if_known(document, &is_known);
            }
        }
        if let Some(position) = self.index.as_mut().and_then(|(index, _)| index.insert(document)) {
            let checks = self.trackers.values_mut().filter_map(|one| one.checker.check_mut());
            checks.for_each(|check| check.record_stored(position));
        }
    }

    /// Records that a document was deleted, so that no device's version of it is needed.
    pub(crate) fn record_deleted(&mut self, document: &DocumentKey) {
        self.trackers.values_mut().for_each(|tracker| tracker.outstanding.remove(document));
        if let Some((index, _)) = &mut self.index {
            index.remove(document);
        }
    }

    /// Records that a document's uncommitted events were dropped, so that it must be fetched again.
    pub(crate) fn record_dropped(&mut self, document: &DocumentKey, retry_at: Instant) {
        self.trackers.values_mut().for_each(|one| one.outstanding.mark_dropped(document, retry_at));
    }

    /// Records that a deferred snapshot had a new version, whose probe has this delay.
    pub(crate) fn record_push(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        probe_delay: Duration,
        now: Instant,
    ) {
        if let Some(tracker) = self.of(link) {
            tracker.record_push(link, document, probe_delay, now);
        }
    }

    /// Takes up to `limit` documents to probe on a link.
    pub(crate) fn take_probes(
        &mut self,
        link: LinkId,
        limit: usize,
        now: Instant,
    ) -> Vec<DocumentKey> {
        self.of(link).map(|tracker| tracker.take_probes(link, limit, now)).unwrap_or_default()
    }

    /// Handles a reconciliation response. `load` fills the index if it is needed.
    ///
    /// # Errors
    /// Those of `load`.
    pub(crate) fn take_response<E>(
        &mut self,
        link: LinkId,
        response: &Response,
        load: impl FnOnce(&mut Index) -> Result<(), E>,
        now: Moment,
    ) -> Result<(), E> {
        let tracker = self.keys.get(&link).and_then(|key| self.trackers.get_mut(key));
        let Some(tracker) = tracker.filter(|one| one.primary() == Some(link)) else {
            return Ok(());
        };
        let Some(check) = tracker.checker.check() else { return Ok(()) };
        let mut index = Index::new(&self.memory);
        if self.index.is_none() && !check.ignores_index(response, tracker.is_unlimited(now)) {
            load(&mut index)?;
            tracker.take_response(response, &self.index.insert((index, now.instant)).0, now);
        } else {
            tracker.take_response(
                response,
                self.index.as_ref().map_or(&index, |(loaded, _)| loaded),
                now,
            );
        }
        self.progressed.insert(link);
        Ok(())
    }

    /// Takes the links for which [`Devices::advance`] may have work before the next round.
    pub(crate) fn take_progressed(&mut self) -> BTreeSet<LinkId> {
        std::mem::take(&mut self.progressed)
    }

    /// Moves a link's check on between rounds.
    pub(crate) fn advance(&mut self, link: LinkId, sample: &Sample, now: Moment) -> Vec<Action> {
        let mut actions = Vec::new();
        let index = self.index.as_ref().map(|(index, _)| index);
        let tracker = self.keys.get(&link).and_then(|key| self.trackers.get_mut(key));
        if let Some(tracker) = tracker.filter(|one| one.primary() == Some(link)) {
            tracker.advance(index, sample, now, &mut actions);
        }
        actions
    }

    /// Runs a link's periodic work. `before` holds its counters at the previous round.
    pub(crate) fn run_round(
        &mut self,
        link: LinkId,
        before: &LinkStats,
        sample: &Sample,
        now: Moment,
    ) -> (Pace, Vec<Action>) {
        let mut actions = Vec::new();
        let index = self.index.as_ref().map(|(index, _)| index);
        let tracker = self.keys.get(&link).and_then(|key| self.trackers.get_mut(key));
        let Some(tracker) = tracker else { return (Pace::UNLIMITED, actions) };
        let is_primary = tracker.primary() == Some(link);
        let is_charged = tracker.is_charged(link, now);
        if is_primary {
            tracker.run_round(*sample, now, &mut actions);
        }
        tracker.account.record(before, &sample.stats, is_charged, now.unix_ms);
        if is_primary {
            tracker.advance(index, sample, now, &mut actions);
        }
        (tracker.pace(now), actions)
    }

    /// Adds the last traffic of a link that is closing.
    pub(crate) fn record_traffic(
        &mut self,
        link: LinkId,
        before: &LinkStats,
        after: &LinkStats,
        now: Moment,
    ) {
        if let Some(tracker) = self.of(link) {
            let is_charged = tracker.is_charged(link, now);
            tracker.account.record(before, after, is_charged, now.unix_ms);
        }
    }

    /// Returns how fast a link may be sent replies.
    pub(crate) fn pace(&mut self, link: LinkId, now: Moment) -> Pace {
        self.of(link).map_or(Pace::UNLIMITED, |tracker| tracker.pace(now))
    }

    /// Records that [`Action::Probe`] found no document to probe.
    pub(crate) fn cancel_probe(&mut self, link: LinkId) {
        if let Some(tracker) = self.of(link) {
            tracker.cancel_probe();
        }
    }

    /// Returns the summaries of the connected devices and of the absent ones, whose last one has nothing outstanding.
    /// Tickets up to `committed` are stored.
    pub(crate) fn summarize(
        &mut self,
        committed: u64,
        now: Instant,
    ) -> Vec<(PublicKey, DeviceSummary)> {
        self.dismiss_former_keys();
        let keys: BTreeSet<PublicKey> = self.keys.values().chain(&self.absent).copied().collect();
        let mut summaries = Vec::new();
        let mut needs_index = false;
        for key in keys {
            let Some(tracker) = self.trackers.get_mut(&key) else { continue };
            tracker.outstanding.remove_committed(committed);
            self.vanished.extend(tracker.vanished.drain(..).map(|document| (key, document)));
            let summary = tracker.summary(now);
            if tracker.links.is_empty() && self.memory.has_excess_sync_state() {
                let counted = tracker.checker.abandon();
                tracker.doubts.add_probable_loss(now, counted);
            }
            needs_index |= tracker.checker.check().is_some_and(Check::needs_index);
            if summary.outstanding == 0 && !summary.report.is_checking {
                self.absent.remove(&key);
            }
            summaries.push((key, summary));
        }
        let is_idle = self.keys.is_empty() && self.absent.is_empty();
        match &mut self.index {
            Some((_, used_at)) if needs_index => *used_at = now,
            index => drop(index.take_if(|(_, at)| is_idle || now > *at + INDEX_RETENTION)),
        }
        summaries
    }

    /// Whether [`Devices::summarize`] has any device to report.
    pub(crate) fn is_active(&self) -> bool {
        !self.keys.is_empty() || !self.absent.is_empty()
    }
}
