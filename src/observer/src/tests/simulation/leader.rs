//! The gateway's own code for one formation, called in the order in which the formation's task calls it.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peat_gateway_api_types::CompletenessStatus;
use peat_gateway_mesh::dialect::Dialect;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_state::Outcome;
use peat_gateway_state::command::{
    AppendChanges, Command, DocumentBatch, RowForm, SequencedEvent, SetPolicies,
};
use peat_gateway_state::ids::{DocumentKey, PublicKey};
use peat_gateway_state::record::{CollectionPolicy, LinkSettings};
use prometheus::Registry;
use tokio::sync::{Semaphore, watch};

use super::device::Kind;
use super::network::{Connection, Delivery};
use crate::device::{DeviceSummary, LinkTraits};
use crate::formation::{Links, Progress, Summaries, observe};
use crate::gaps::Guard;
use crate::journal::Journal as _;
use crate::journal::item::Item;
use crate::journal::pipeline::update_gaps;
use crate::link::connection::{Arrival, LinkHandle};
use crate::link::peers::{ConnectedPeer, Peers};
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::observation::Observation;
use crate::reply::LinkId;
use crate::tests::fake_journal::FakeJournal;
use crate::tests::harness::{app, org};

/// What a leader leaves to the next one about each device.
pub(super) type Stored = BTreeMap<PublicKey, DeviceSummary>;

pub(super) struct Leader {
    pub(super) handles: BTreeMap<LinkId, LinkHandle>,
    /// Until when received frames wait.
    pub(super) busy_until: Instant,
    journal: FakeJournal,
    observation: Observation<FakeJournal>,
    links: Links,
    progress: Progress,
    summaries: Summaries,
    metrics: Metrics,
    /// The frames that wait for the CPU, and those that it has taken.
    received: VecDeque<Arrival>,
    frames: VecDeque<Arrival>,
    permits: Arc<Semaphore>,
    /// The items of the proposal in flight.
    proposed: Vec<Item>,
    failover_at: Option<Instant>,
    _tracked: Guard,
}

impl Leader {
    pub(super) fn new(journal: FakeJournal, stored: &Stored, now: Moment) -> Self {
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let tracked = metrics.gaps.track(&org(), &app());
        metrics.gaps.of(&org(), &app()).opened(now.instant);
        let mut observation = Observation::new(org(), app(), journal.clone(), metrics.clone(), now);
        for (key, summary) in stored {
            observation.devices.restore(*key, summary.clone(), now.instant);
        }
        observation.restore_gaps().unwrap();
        observation.devices.set_settings(LinkSettings::default());
        observation.read_identities(now).unwrap();
        observation.read_policies(now).unwrap();
        let peers = Peers::default();
        let summaries = Summaries::default();
        let links =
            Links::new(metrics.clone(), peers.clone(), org(), app(), watch::channel(None).1);
        let mut progress = Progress::new(metrics.clone(), peers, org(), app(), summaries.clone());
        progress.publish(observation.devices.summarize(0, now.instant), now.instant);
        Self {
            handles: BTreeMap::new(),
            busy_until: now.instant,
            journal,
            observation,
            links,
            progress,
            summaries,
            metrics,
            received: VecDeque::new(),
            frames: VecDeque::new(),
            permits: Arc::new(Semaphore::new(1)),
            proposed: Vec::new(),
            failover_at: (!stored.is_empty()).then_some(now.instant),
            _tracked: tracked,
        }
    }

    /// Returns the summaries of the last round, in which `is_checking` marks the connected devices.
    pub(super) fn stored(&self) -> Stored {
        let mut stored = self.summaries.lock().clone();
        for (key, summary) in &mut stored {
            summary.report.is_checking =
                self.handles.values().any(|one| *one.id.as_bytes() == key.0);
        }
        stored
    }

    pub(super) fn status(&self, now: Moment) -> CompletenessStatus {
        self.metrics.gaps.report_at(now.instant, |_, _| Vec::new())[0].status
    }

    pub(super) fn connect(
        &mut self,
        link: LinkId,
        id: EndpointId,
        kind: Kind,
        connection: &Connection,
        now: Moment,
    ) {
        let may_be_forgotten = kind.forgets_connections();
        let traits =
            LinkTraits { may_be_forgotten, redials_if_empty: false, failover_at: self.failover_at };
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let handle = LinkHandle::new(id, address, traits, connection.transport());
        let peer = ConnectedPeer {
            peer_id: id.to_string(),
            address: None,
            connected_since: now.unix_ms,
            dialect: if may_be_forgotten { Dialect::Versioned } else { Dialect::Named },
            documents_behind: 0,
        };
        self.metrics.gaps.of(&org(), &app()).connected(PublicKey(*id.as_bytes()), now.instant);
        self.handles.insert(link, handle.clone());
        self.links.add(link, peer, handle, &mut self.observation, now);
    }

    pub(super) fn disconnect(&mut self, link: LinkId, now: Moment) {
        self.handles.remove(&link);
        self.links.remove(link, &mut self.observation, now);
    }

    pub(super) fn receive(&mut self, link: LinkId, delivery: Delivery) {
        let permit = Arc::clone(&self.permits).try_acquire_many_owned(0).unwrap();
        let receipt = self.handles[&link].receipt(permit, None);
        let Delivery { frame, is_listed } = delivery;
        self.received.push_back(Arrival::Frame { link, frame, is_listed, receipt });
    }

    /// Asks for a check of all devices, as an operator does.
    pub(super) fn request_check(&mut self, now: Moment) {
        let mut settings = LinkSettings::default();
        settings.formation.check_requested_at = Some(now.unix_ms);
        self.observation.devices.set_settings(settings);
    }

    /// Sets the policy that expires the documents that no device holds, as an operator does.
    pub(super) fn expire_unheld(&mut self, now: Moment) {
        let mut policy = CollectionPolicy::default();
        policy.collection = "*".into();
        policy.expire_unheld = true;
        let command = SetPolicies::new((org(), app()), None, vec![policy]);
        assert_eq!(self.journal.apply(Command::SetPolicies(command)), Outcome::Done);
        self.observation.read_policies(now).unwrap();
    }

    pub(super) fn run_round(&mut self, now: Moment) {
        if !self.observation.devices.is_active() {
            return;
        }
        let reminders = self.links.run_round(&mut self.observation, now);
        let committed = self.observation.output.committed();
        self.progress
            .publish(self.observation.devices.summarize(committed, now.instant), now.instant);
        for (link, document) in reminders {
            self.observation.remind(link, document, now).unwrap();
        }
    }

    /// Does the work that is due, and fills the outboxes. Returns when there is more.
    pub(super) fn work(&mut self, byte_time: Duration, now: Moment) -> Option<Instant> {
        while let Some(arrival) = self.received.pop_front_if(|_| self.busy_until <= now.instant) {
            if let Arrival::Frame { frame, .. } = &arrival {
                self.busy_until = now.instant + byte_time * frame.payload.len() as u32;
            }
            self.frames.push_back(arrival);
        }
        let is_due = |time: Option<Instant>| time.is_some_and(|time| time <= now.instant);
        if !self.frames.is_empty() || is_due(self.observation.deferred_until()) {
            observe(&mut self.observation, &mut self.frames, &self.metrics, || now).unwrap();
        }
        if is_due(self.review_due(now)) {
            self.observation.review(now, now.unix_ms).unwrap();
        }
        self.links.dispatch(&mut self.observation, now);
        let next_frame_at = self.received.front().map(|_| self.busy_until);
        [self.review_due(now), self.observation.deferred_until(), next_frame_at]
            .into_iter()
            .flatten()
            .min()
    }

    fn review_due(&self, now: Moment) -> Option<Instant> {
        self.observation
            .review_due(now, || now.unix_ms)
            .filter(|_| self.observation.output.has_room())
    }

    /// Proposes the waiting items, unless a proposal is in flight. Returns whether it has proposed any.
    pub(super) fn propose(&mut self) -> bool {
        if !self.proposed.is_empty() {
            return false;
        }
        self.proposed.extend(std::iter::from_fn(|| self.observation.output.next_item()));
        !self.proposed.is_empty()
    }

    /// Commits the proposal in flight, and returns its documents.
    pub(super) fn commit(&mut self) -> Vec<DocumentKey> {
        let Some(ticket) = self.proposed.last().map(|item| item.ticket) else { return Vec::new() };
        let documents = self.proposed.iter().map(|item| item.document.clone()).collect();
        let gaps = self.metrics.gaps.of(&org(), &app());
        self.proposed.iter().for_each(|item| update_gaps(&gaps, item, None));
        let batch = |item: Item| DocumentBatch {
            app_id: item.app,
            document: item.document,
            events: item.events.into_iter().map(SequencedEvent::Inline).collect(),
            sender: item.sender,
        };
        let batches = self.proposed.drain(..).map(batch).collect();
        let fence = self.journal.fence();
        let command = AppendChanges { fence, org_id: org(), batches, rows: RowForm::Shared };
        let outcome = self.journal.append(&command);
        assert!(matches!(outcome, Outcome::Appended { .. }), "{outcome:?}");
        self.observation.committed(ticket);
        documents
    }
}
