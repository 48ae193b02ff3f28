//! A formation's open links. Carries out what the observation and its devices want sent or closed.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use bytes::Bytes;
use peat_gateway_mesh::endpoint::PEER_STREAMS_MAX;
use peat_gateway_mesh::frame::Frame;
use peat_gateway_mesh::link::LinkStats;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use tokio::sync::watch;

use crate::device::timing::IDLE_TIMEOUT;
use crate::device::{Action, Devices};
use crate::journal::Journal;
use crate::link::connection::{CloseReason, LinkHandle};
use crate::link::peers::{ConnectedPeer, Peers};
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::observation::Observation;
use crate::reply::{LinkId, SyncReply};

/// How long a device with two links must be idle before they are closed.
const DUPLICATE_IDLE_TIME: Duration = IDLE_TIMEOUT.saturating_mul(2);

/// The open links, as other tasks see them.
pub(super) type Roster = HashMap<LinkId, LinkHandle>;

/// The documents whose changes must be requested again, each with its link.
pub(crate) type Reminders = Vec<(LinkId, DocumentKey)>;

struct OpenLink {
    handle: LinkHandle,
    /// The link's counters at the last round.
    stats: LinkStats,
    /// The number of streams that the device may have open.
    peer_streams: u32,
    /// A newer link to the same socket.
    successor: Option<LinkId>,
    /// When a frame was last in transit.
    active_at: Instant,
    /// The last announcement of the gateway's certificate that was sent to this device.
    sent_announcement: Option<Bytes>,
}

/// The open links of one formation. Dropping the value subtracts the links from the gauge.
pub(crate) struct Links {
    metrics: Metrics,
    peers: Peers,
    org: OrgId,
    app: AppId,
    open: BTreeMap<LinkId, OpenLink>,
    roster: watch::Sender<Roster>,
    /// The gateway's certificate, if devices require one.
    announcement: watch::Receiver<Option<Frame>>,
}

impl Links {
    /// Creates an empty set of links.
    pub(crate) fn new(
        metrics: Metrics,
        peers: Peers,
        org: OrgId,
        app: AppId,
        announcement: watch::Receiver<Option<Frame>>,
    ) -> Self {
        let (open, roster) = Default::default();
        Self { metrics, peers, org, app, open, roster, announcement }
    }

    /// Returns a view of the open links that stays current.
    pub(super) fn roster(&self) -> watch::Receiver<Roster> {
        self.roster.subscribe()
    }

    /// Adds an authenticated link, on which the device's documents are requested from now on: devices send on their
    /// newest connection.
    pub(crate) fn add<J: Journal>(
        &mut self,
        link: LinkId,
        peer: ConnectedPeer,
        handle: LinkHandle,
        observation: &mut Observation<J>,
        now: Moment,
    ) {
        // A link to another address stays, because the key may have been copied. It times out if it wasn't. Devices that
        // use peat-protocol close one of two links themselves.
        for open in self.open.values_mut().filter(|_| handle.traits.may_be_forgotten) {
            if (open.handle.id, open.handle.address) == (handle.id, handle.address) {
                open.successor = Some(link);
            }
        }
        observation.connect(link, PublicKey(*handle.id.as_bytes()), now);
        let sample = handle.sample();
        let mut stats = LinkStats::default();
        // A dial goes unanswered until the device is reachable, which says nothing about the link's loss.
        stats.sent_packets = sample.stats.sent_packets;
        stats.lost_packets = sample.stats.lost_packets;
        observation.devices.attach(link, handle.traits, sample, now);
        handle.outbox.set_pace(observation.devices.pace(link, now));
        self.roster.send_modify(|roster| drop(roster.insert(link, handle.clone())));
        let open = OpenLink {
            handle,
            stats,
            peer_streams: PEER_STREAMS_MAX,
            successor: None,
            active_at: now.instant,
            sent_announcement: None,
        };
        self.open.insert(link, open);
        self.peers.add(&self.org, &self.app, link, peer);
        self.metrics.links.inc();
    }

    /// Removes a closed link.
    pub(crate) fn remove<J: Journal>(
        &mut self,
        link: LinkId,
        observation: &mut Observation<J>,
        now: Moment,
    ) {
        let Some(closed) = self.open.remove(&link) else { return };
        self.roster.send_modify(|roster| drop(roster.remove(&link)));
        self.peers.remove(&self.org, &self.app, link);
        self.metrics.links.dec();
        let sample = closed.handle.sample();
        observation.devices.record_traffic(link, &closed.stats, &sample.stats, now);
        if let Some(successor) = observation.disconnect(link, &sample, now)
            && let Some(OpenLink { handle, .. }) = self.open.get(&successor)
        {
            observation.devices.attach(successor, handle.traits, handle.sample(), now);
            observation.devices.suspect(successor, now.instant);
        }
    }

    /// Sets each link's pace without waiting for the next round.
    pub(super) fn update_paces(&self, devices: &mut Devices, now: Moment) {
        for (link, open) in &self.open {
            open.handle.outbox.set_pace(devices.pace(*link, now));
        }
    }

    /// Sends the observation's replies and the next requests of its checks, and closes the links that it wants closed.
    pub(crate) fn dispatch<J: Journal>(&mut self, observation: &mut Observation<J>, now: Moment) {
        for SyncReply { link, document, payload, urgency } in observation.output.take_replies() {
            if let Some(open) = self.open.get(&link) {
                self.metrics.answers.inc();
                open.handle.outbox.reply(document, payload, urgency, now.instant);
            }
        }
        for link in observation.devices.take_progressed() {
            if let Some(OpenLink { handle, .. }) = self.open.get(&link) {
                for action in observation.devices.advance(link, &handle.sample(), now) {
                    self.perform(link, action, observation);
                }
            }
        }
        for link in observation.links.take_closing() {
            if let Some(open) = self.open.get(&link) {
                tracing::info!(app = %self.app, "closing link to device");
                open.handle.close.close(CloseReason::SyncError);
            }
        }
    }

    /// Runs each link's periodic work. Returns the reminders, which have to read documents.
    pub(crate) fn run_round<J: Journal>(
        &mut self,
        observation: &mut Observation<J>,
        moment: Moment,
    ) -> Reminders {
        let now = moment.instant;
        let announcement = self.announcement.borrow().clone();
        observation.links.trim_exchanges(observation.output.committed(), now);
        let mut actions = Vec::new();
        for (link, open) in &mut self.open {
            // Read first, because the device would still be working on this round's probes.
            let sample = open.handle.sample();
            let before = std::mem::replace(&mut open.stats, sample.stats);
            if sample.stats.events != before.events || sample.stats.frames_expected > 0 {
                open.active_at = now;
            }
            let (pace, due) = observation.devices.run_round(*link, &before, &sample, moment);
            tracing::trace!(link, ?sample, ?pace, "sampled link");
            actions.extend(due.into_iter().map(|action| (*link, action)));
            let outbox = &open.handle.outbox;
            outbox.set_pace(pace);
            if std::mem::replace(&mut open.peer_streams, pace.peer_streams()) != open.peer_streams {
                open.handle.limit_peer_streams(open.peer_streams);
            }
            if let Some(frame) = &announcement
                && open.sent_announcement.as_ref() != Some(&frame.payload)
            {
                open.sent_announcement = Some(frame.payload.clone());
                outbox.request(frame.clone());
            }
            // Probes wait for the previous round's, so that they don't pile up for a stalled device.
            let has_room = pace.window.is_none_or(|window| sample.stats.open_requests < window);
            if !outbox.has_requests() && has_room {
                let probes = observation.due_probes(*link, now, pace);
                probes.into_iter().for_each(|probe| outbox.request(probe));
            }
        }
        self.close_duplicates(now);
        let performed =
            actions.into_iter().map(|(link, action)| self.perform(link, action, observation));
        performed.flatten().collect()
    }

    /// Closes both links of an idle device that has two, after which it reconnects once. Closing only one would make it
    /// lose track of the other. A link that the device has already lost times out before this.
    fn close_duplicates(&self, now: Instant) {
        for older in self.open.values() {
            let Some(newer) = older.successor.and_then(|link| self.open.get(&link)) else {
                continue;
            };
            if now > older.active_at.max(newer.active_at) + DUPLICATE_IDLE_TIME {
                [older, newer]
                    .iter()
                    .for_each(|open| open.handle.close.close(CloseReason::Duplicate));
            }
        }
    }

    /// Carries out an action, unless it is a reminder, which is returned.
    fn perform<J: Journal>(
        &self,
        link: LinkId,
        action: Action,
        observation: &mut Observation<J>,
    ) -> Option<(LinkId, DocumentKey)> {
        let LinkHandle { outbox, close, id, .. } = &self.open.get(&link)?.handle;
        match action {
            Action::Remind(link, document) => return Some((link, document)),
            Action::Request(frame) => outbox.request(frame),
            Action::Probe => match observation.links.liveness_probe(link) {
                Some(probe) => outbox.request(probe),
                None => observation.devices.cancel_probe(link),
            },
            Action::RecordPushing(is_pushing) => observation.record_pushing(link, is_pushing),
            Action::Redial => close.close(CloseReason::Silent),
            Action::TimeOut => {
                let org = &self.org;
                let app = &self.app;
                tracing::info!(%org, %app, peer = %id, "timed out waiting for the device; reconnecting");
                self.metrics.links_unanswered.inc();
                close.close(CloseReason::TimedOut);
            }
        }
        None
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.metrics.links.sub(self.open.len() as i64);
    }
}
