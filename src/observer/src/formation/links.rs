//! A formation's open links. Dispatches the observation's replies and runs the link monitors' actions.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use peat_gateway_mesh::frame::Frame;
use peat_gateway_mesh::negentropy;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::space::ReadError;
use tokio::sync::{Notify, watch};

use crate::journal::Journal;
use crate::link::connection::{CloseReason, LinkHandle};
use crate::link::monitor::{LinkAction, LinkActivity, LinkMonitor, PushCheck};
use crate::link::peers::ConnectedPeer;
use crate::node_state::NodeState;
use crate::observation::Observation;
use crate::reply::{LinkId, SyncReply};

/// How often a formation's lag behind its devices is logged and written to the state.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum lag, in documents, that is logged.
const LOGGED_LAG_MIN: u64 = 100;

/// A device that still has this many documents to send isn't probed for suppressed writes.
pub(crate) const CATCHING_UP_MIN: u64 = 100;

/// The open links, as other tasks see them.
pub(super) type Roster = HashMap<LinkId, LinkHandle>;

/// The links whose devices are due for a probe or reminder about individual documents.
#[derive(Default)]
pub(crate) struct DueProbes {
    to_probe: Vec<LinkId>,
    to_remind: Vec<LinkId>,
    /// Links whose device sent no list, with their activity at that time.
    unlisted: Vec<(LinkId, LinkActivity)>,
}

struct OpenLink {
    handle: LinkHandle,
    monitor: LinkMonitor,
    /// Whether replies were dropped since the last full sync request.
    has_dropped_replies: bool,
    /// The last announcement of the gateway's certificate that was sent to this device.
    sent_announcement: Option<Bytes>,
}

/// The open links of one formation. Dropping the value subtracts the links from the gauges.
pub(crate) struct Links {
    observer: NodeState,
    org: OrgId,
    app: AppId,
    open: HashMap<LinkId, OpenLink>,
    roster: watch::Sender<Roster>,
    /// The gateway's certificate, if devices require one.
    announcement: watch::Receiver<Option<Frame>>,
    /// The number of documents that devices have and that aren't journaled yet.
    behind: u64,
    /// When `behind` was last reported.
    lag_reported_at: Instant,
    /// Wakes the task that writes the connected devices to the state.
    peers_changed: Arc<Notify>,
}

impl Links {
    /// Creates an empty set of links.
    pub(crate) fn new(
        observer: NodeState,
        (org, app): (OrgId, AppId),
        announcement: watch::Receiver<Option<Frame>>,
        peers_changed: Arc<Notify>,
    ) -> Self {
        Self {
            observer,
            org,
            app,
            open: HashMap::new(),
            roster: watch::Sender::default(),
            announcement,
            behind: 0,
            lag_reported_at: Instant::now(),
            peers_changed,
        }
    }

    /// Returns a view of the open links that stays current.
    pub(super) fn roster(&self) -> watch::Receiver<Roster> {
        self.roster.subscribe()
    }

    /// Whether [`Links::run_monitors`] has work: a link is open, or a closed link's lag is still reported.
    pub(super) fn needs_monitoring(&self) -> bool {
        !self.open.is_empty() || self.behind > 0
    }

    /// Adds an authenticated link.
    pub(crate) fn add(
        &mut self,
        link: LinkId,
        peer: ConnectedPeer,
        handle: LinkHandle,
        monitor: LinkMonitor,
    ) {
        self.roster.send_modify(|roster| drop(roster.insert(link, handle.clone())));
        self.open.insert(
            link,
            OpenLink { handle, monitor, has_dropped_replies: false, sent_announcement: None },
        );
        self.observer.peers.add(&self.org, &self.app, link, peer);
        self.observer.metrics.links.inc();
        self.peers_changed.notify_one();
    }

    /// Removes a closed link.
    pub(super) fn remove(&mut self, link: LinkId) {
        self.roster.send_modify(|roster| drop(roster.remove(&link)));
        self.observer.peers.remove(&self.org, &self.app, link);
        if self.open.remove(&link).is_some() {
            self.observer.metrics.links.dec();
            self.peers_changed.notify_one();
        }
    }

    /// Sends the observation's replies, reports new changes to the link monitors, and closes the links that
    /// the observation wants closed.
    pub(super) fn dispatch<J: Journal>(&mut self, observation: &mut Observation<J>) {
        for SyncReply { link, document, payload, urgency } in observation.take_replies() {
            if let Some(open) = self.open.get(&link) {
                self.observer.metrics.answers.inc();
                open.handle.outbox.reply(document, payload, urgency);
            }
        }
        for (link, changes) in observation.take_change_counts() {
            if let Some(open) = self.open.get_mut(&link) {
                open.monitor.record_changes(changes);
            }
        }
        for link in observation.take_closing() {
            if let Some(open) = self.open.get(&link) {
                tracing::info!(app = %self.app, "closing link to device");
                open.handle.close.close(CloseReason::SyncError);
            }
        }
    }

    /// Sends the full sync requests that are due and closes unresponsive links. Returns work for
    /// [`Links::send_probes`].
    pub(crate) fn run_monitors<J: Journal>(
        &mut self,
        observation: &mut Observation<J>,
    ) -> Option<DueProbes> {
        observation.trim_exchanges(Instant::now());
        let take_expired_holds = observation.take_expired_holds(Instant::now());
        let mut due = DueProbes::default();
        let now = tokio::time::Instant::now();
        let announcement = self.announcement.borrow().clone();
        let mut behind = 0;
        for (link, open) in &mut self.open {
            let LinkHandle { outbox, close, tracker, .. } = &open.handle;
            // Read first, because the device would still be working on this round's probes.
            open.has_dropped_replies |= outbox.take_dropped_replies() || take_expired_holds;
            let outstanding = observation.incomplete(*link);
            let activity =
                tracker.activity(open.has_dropped_replies, outstanding > 0, outbox.taken());
            if let Some(frame) = &announcement
                && open.sent_announcement.as_ref() != Some(&frame.payload)
            {
                open.sent_announcement = Some(frame.payload.clone());
                outbox.request(frame.clone());
            }
            let remaining = tracker.entries_left() + outstanding;
            // Probes wait for the previous round's, so that they don't pile up for a stalled device.
            if !outbox.has_requests() {
                let probes =
                    observation.due_probes(*link, now.into_std(), remaining >= CATCHING_UP_MIN);
                probes.into_iter().for_each(|probe| outbox.request(probe));
            }
            match open.monitor.check_pushes(now, activity) {
                None => {}
                Some(PushCheck::Probe) => due.unlisted.push((*link, activity)),
                Some(PushCheck::Stopped) => observation.record_pushing(*link, false),
                Some(PushCheck::Working) => observation.record_pushing(*link, true),
            }
            match open.monitor.next_action(now, activity) {
                None => {}
                Some(LinkAction::FullSync) => {
                    open.has_dropped_replies = false;
                    tracker.expect_list();
                    outbox.request(negentropy::empty_init());
                }
                Some(LinkAction::DocumentProbe) => due.to_probe.push(*link),
                Some(LinkAction::LivenessProbe) => match observation.liveness_probe(*link) {
                    Some(probe) => outbox.request(probe),
                    None => open.monitor.cancel_probe(),
                },
                Some(LinkAction::Remind) => due.to_remind.push(*link),
                Some(LinkAction::Silent) => close.close(CloseReason::Silent),
                Some(LinkAction::Unresponsive) => {
                    self.observer.metrics.links_unanswered.inc();
                    close.close(CloseReason::Unresponsive);
                }
            }
            // Each reply makes the device push that document again. During a backlog of replies, that exhausts
            // its rate limit and it drops new writes, so it hasn't caught up yet.
            let replies = outbox.urgent_replies();
            let remaining =
                if replies >= CATCHING_UP_MIN { remaining.max(replies) } else { remaining };
            self.observer.peers.record_lag(&self.org, &self.app, *link, remaining);
            behind += remaining;
        }
        self.record_lag(behind);
        (!due.to_probe.is_empty() || !due.to_remind.is_empty() || !due.unlisted.is_empty())
            .then_some(due)
    }

    /// Sends probes and reminders to devices. Blocks if documents have to be read.
    ///
    /// # Errors
    /// The committed state can't be read.
    pub(super) fn send_probes<J: Journal>(
        &mut self,
        due: DueProbes,
        observation: &mut Observation<J>,
    ) -> Result<(), ReadError> {
        for link in due.to_remind {
            observation.remind(link)?;
        }
        for (link, activity) in due.unlisted {
            if let Some(probe) = observation.any_probe(link)?
                && let Some(open) = self.open.get_mut(&link)
            {
                open.handle.outbox.request(probe);
                open.monitor.record_push_probe(tokio::time::Instant::now(), activity);
            }
        }
        for link in due.to_probe {
            if !observation.probe_device(link)?
                && let Some(open) = self.open.get_mut(&link)
            {
                open.monitor.fall_back_to_full_sync();
            }
        }
        Ok(())
    }

    /// Reports the formation's lag behind its devices, in documents.
    fn record_lag(&mut self, behind: u64) {
        let before = std::mem::replace(&mut self.behind, behind);
        self.observer.metrics.documents_behind.add(behind as i64 - before as i64);
        let has_caught_up = behind == 0 && before > 0;
        if !has_caught_up && (behind == 0 || self.lag_reported_at.elapsed() < PROGRESS_INTERVAL) {
            return;
        }
        self.lag_reported_at = Instant::now();
        // The lag is also written to the state, so that the other nodes of the cluster can report it.
        self.peers_changed.notify_one();
        if before.max(behind) >= LOGGED_LAG_MIN {
            let (org, app) = (&self.org, &self.app);
            tracing::info!(%org, %app, documents = behind, "documents left to sync from devices");
        }
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.observer.metrics.links.sub(self.open.len() as i64);
        self.observer.metrics.documents_behind.sub(self.behind as i64);
    }
}
