//! The task that owns a formation's observation. It consumes frames and produces jobs and replies.
//!
//! The task waits on the async runtime and moves to a blocking thread for each unit of [`Work`], except for a few
//! light frames. An idle formation therefore uses no thread, and an expensive document never blocks other tasks.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use peat_gateway_state::command::Command;
use peat_gateway_state::ids::{AppId, PublicKey};
use peat_gateway_state::query;
use peat_gateway_state::space::ReadError;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_util::task::AbortOnDropHandle;

use super::context::FormationContext;
use super::frames::{drop_superseded_snapshots, observe};
use super::inline_budget::INLINE_BUDGET;
use super::links::{Links, Reminders};
use super::progress::Progress;
use super::rounds::Rounds;
use super::work_queue;
use crate::device::DeviceSummary;
use crate::journal::Journal;
use crate::journal::compaction::Growth;
use crate::journal::pipeline::{Job, NOTICES_MAX, Notice};
use crate::journal::proposer::RestartRequired;
use crate::link::connection::Arrival;
use crate::moment::Moment;
use crate::observation::Observation;

/// Maximum number of frames per batch on a blocking thread.
const BATCH_FRAMES_MAX: usize = 64;
/// Maximum number of light frames that are processed on the async runtime at once.
const INLINE_FRAMES_MAX: usize = 4;
/// A batch that produces this many bytes of events is expensive, even if its frames were small.
const LARGE_OUTPUT_BYTES_MIN: usize = 1 << 20;
/// How often the links are measured.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Work that reads the disk or runs Automerge. It starts by reading the operators' settings if they have changed.
enum Work {
    /// Process these frames, after any deferred snapshot that is due.
    Frames(VecDeque<Arrival>),
    /// Run a round that has to wait for new settings.
    Round,
    /// Build these reminders.
    Remind(Reminders),
    /// Look at the documents that are due.
    Review,
}

/// An observation with its queues and links.
pub(super) struct ObservationTask<J> {
    context: FormationContext<J>,
    app: AppId,
    observation: Observation<J>,
    links: Links,
    progress: Progress,
    /// The value of [`Journal::settings_counter`] at which the settings were read; `None` if they must be read again.
    settings_counter: Option<u64>,
    /// Whether a link has closed since the last round. Its device may have been revoked.
    has_closed_link: bool,
    /// Whether the latest work was a review.
    has_reviewed: bool,
    arrivals: mpsc::Receiver<Arrival>,
    /// Arrivals that were delayed by backpressure. They are handled before new ones.
    backlog: VecDeque<Arrival>,
    /// The wait for permission to decode the first arrival of the backlog.
    admission: Option<AbortOnDropHandle<Option<OwnedSemaphorePermit>>>,
    /// That permission, until the next batch is done.
    decoder: Option<OwnedSemaphorePermit>,
    /// Whether the latest batch was expensive, as each change of a large document is if a sink needs images.
    has_large_output: bool,
    growth: Growth,
    /// Attached to each job, so that the pipeline can send notices about it.
    notify: mpsc::Sender<Notice>,
    notices: mpsc::Receiver<Notice>,
    rounds: Rounds,
    /// The proposal of the latest record of the uptime.
    recording: Option<AbortOnDropHandle<()>>,
}

impl<J: Journal> ObservationTask<J> {
    /// Creates the task's state. `stored` holds the devices as earlier leaders left them. Boxed, because the whole value
    /// moves between threads.
    pub(super) fn new(
        context: FormationContext<J>,
        app: AppId,
        links: Links,
        mut progress: Progress,
        stored: Vec<(PublicKey, DeviceSummary)>,
        arrivals: mpsc::Receiver<Arrival>,
    ) -> Box<Self> {
        let proposer = context.proposer.clone();
        let now = Moment::now();
        let mut observation =
            Observation::new(proposer.org, app.clone(), proposer.journal, proposer.metrics, now);
        for (key, summary) in stored {
            observation.devices.restore(key, summary, now.instant);
        }
        progress.publish(observation.devices.summarize(0, now.instant), now.instant);
        let (notify, notices) = mpsc::channel(NOTICES_MAX);
        Box::new(Self {
            context,
            app,
            observation,
            links,
            progress,
            settings_counter: None,
            has_closed_link: false,
            has_reviewed: false,
            arrivals,
            backlog: VecDeque::new(),
            admission: None,
            decoder: None,
            has_large_output: false,
            growth: Growth::default(),
            notify,
            notices,
            rounds: Rounds::new(ROUND_INTERVAL),
            recording: None,
        })
    }

    /// See [`Observation::watch_revocations`].
    pub(super) fn watch_revocations(&mut self) -> mpsc::Receiver<serde_json::Value> {
        self.observation.watch_revocations()
    }

    /// Observes until shutdown.
    ///
    /// # Errors
    /// The committed state can't be read.
    pub(super) async fn run(mut self: Box<Self>) -> Result<(), RestartRequired> {
        self = work_queue::run(move || {
            self.observation.restore_gaps()?;
            self.read_settings().map(|()| self)
        })
        .await?;
        while let Some(work) = self.wait_for_work().await {
            match work {
                Work::Frames(frames) if self.may_process_inline(&frames) => {
                    let started = Instant::now();
                    let processed = self.process(frames);
                    INLINE_BUDGET.charge(started, started.elapsed());
                    processed?;
                }
                work => self = work_queue::run(move || self.work(work).map(|()| self)).await?,
            }
        }
        Ok(())
    }

    /// Whether frames are so cheap that waking a worker would cost more than processing them.
    fn may_process_inline(&self, frames: &VecDeque<Arrival>) -> bool {
        let is_light = |arrival: &Arrival| {
            matches!(arrival, Arrival::Frame { link, frame, receipt, .. }
                if !receipt.is_large() && self.observation.is_light(*link, frame))
        };
        (1..=INLINE_FRAMES_MAX).contains(&frames.len())
            && self.observation.deferred_until().is_none()
            && INLINE_BUDGET.has_room(Instant::now())
            && !self.has_new_settings()
            && frames.iter().all(is_light)
    }

    /// Handles non-blocking work until work for a blocking thread is due. Returns `None` at shutdown.
    async fn wait_for_work(&mut self) -> Option<Work> {
        if let Some(command) = self.observation.take_uptime() {
            let journal = self.context.proposer.journal.clone();
            // Without this record, the next leader only assumes a longer outage.
            let record = async move { drop(journal.propose(Command::RecordUptime(command)).await) };
            self.recording = Some(AbortOnDropHandle::new(tokio::spawn(record)));
        }
        let jobs = self.context.jobs.clone();
        loop {
            self.links.dispatch(&mut self.observation, Moment::now());
            let has_room = self.observation.output.has_room();
            if !has_room {
                // Other formations can use the permission in the meantime.
                self.admission = None;
                self.decoder = None;
            }
            let deferred_until = self.observation.deferred_until().filter(|_| has_room);
            let retention_ms = || self.context.proposer.journal.retention_time();
            let review_due =
                self.observation.review_due(Moment::now(), retention_ms).filter(|_| has_room);
            // Notices have priority: they free the capacity that arrivals wait for, and the pipeline blocks
            // if too many are unread.
            tokio::select! {
                biased;
                () = self.context.shutdown.cancelled() => return None,
                Some(notice) = self.notices.recv() => self.handle_notice(notice),
                permit = jobs.reserve(), if self.observation.output.has_items() => {
                    // A closed queue means that the organization is shutting down.
                    let permit = permit.ok()?;
                    if let Some(item) = self.observation.output.next_item() {
                        permit.send(Job { item, notices: self.notify.clone() });
                    }
                }
                () = self.rounds.tick(), if self.observation.devices.is_active() => {
                    if std::mem::take(&mut self.has_closed_link) {
                        self.settings_counter = None;
                    }
                    if self.has_new_settings() {
                        return Some(Work::Round);
                    }
                    let reminders = self.run_round();
                    if !reminders.is_empty() {
                        return Some(Work::Remind(reminders));
                    }
                }
                () = self.context.revised.notified() => return Some(Work::Review),
                // Reviews take turns with frames, so that neither starves the other.
                () = sleep_until(review_due), if !self.has_reviewed || self.backlog.is_empty() && self.arrivals.is_empty() => {
                    return Some(Work::Review);
                }
                () = sleep_until(deferred_until) => return Some(Work::Frames(VecDeque::new())),
                Some(decoder) = OptionFuture::from(self.admission.as_mut()) => (self.admission, self.decoder) = (None, decoder.ok().flatten()),
                Some(arrival) = next(&mut self.backlog, &mut self.arrivals), if has_room && self.admission.is_none() => {
                    let frames = self.gather(arrival);
                    // An idle formation runs no rounds, so a new link may be the first to need a change of settings.
                    if !frames.is_empty() || self.has_new_settings() {
                        return Some(Work::Frames(frames));
                    }
                }
            }
        }
    }

    fn work(&mut self, work: Work) -> Result<(), ReadError> {
        self.read_settings()?;
        self.has_reviewed = matches!(work, Work::Review);
        match work {
            Work::Review => self.review(),
            Work::Frames(frames) => self.process(frames),
            Work::Round => {
                let reminders = self.run_round();
                self.remind(reminders)
            }
            Work::Remind(reminders) => self.remind(reminders),
        }
    }

    fn process(&mut self, mut frames: VecDeque<Arrival>) -> Result<(), ReadError> {
        self.has_reviewed = false;
        drop_superseded_snapshots(&mut frames);
        let before = self.observation.output.uncommitted_bytes();
        let has_frames = !frames.is_empty();
        observe(&mut self.observation, &mut frames, &self.context.observer.metrics, Moment::now)?;
        if has_frames {
            self.has_large_output =
                self.observation.output.uncommitted_bytes() >= before + LARGE_OUTPUT_BYTES_MIN;
            self.decoder = None;
        }
        frames.into_iter().rev().for_each(|left| self.backlog.push_front(left));
        Ok(())
    }

    fn review(&mut self) -> Result<(), ReadError> {
        let retention_ms = self.context.proposer.journal.retention_time();
        self.observation.review(Moment::now(), retention_ms)?;
        self.observation.finish_event(Instant::now());
        Ok(())
    }

    fn run_round(&mut self) -> Reminders {
        let now = Moment::now();
        let reminders = self.links.run_round(&mut self.observation, now);
        let committed = self.observation.output.committed();
        self.progress
            .publish(self.observation.devices.summarize(committed, now.instant), now.instant);
        reminders
    }

    fn remind(&mut self, reminders: Reminders) -> Result<(), ReadError> {
        reminders
            .into_iter()
            .try_for_each(|(link, key)| self.observation.remind(link, key, Moment::now()))
    }

    fn has_new_settings(&self) -> bool {
        self.settings_counter != Some(self.context.proposer.journal.settings_counter())
    }

    /// Applies the operators' settings, and stops waiting for revoked devices: excluding those is intended.
    fn read_settings(&mut self) -> Result<(), ReadError> {
        if !self.has_new_settings() {
            return Ok(());
        }
        let journal = &self.context.proposer.journal;
        let org = &self.context.proposer.org;
        // The counter is read before the view, so the view has every change that the counter counts.
        self.settings_counter = Some(journal.settings_counter());
        let view = journal.view();
        let now = Moment::now();
        let devices = &mut self.observation.devices;
        devices.set_settings(query::link_settings(&*view, org, &self.app)?);
        for key in devices.absent().collect::<Vec<_>>() {
            if query::revocation(&*view, org, &self.app, &key)?.is_some() {
                devices.abandon(&key, now.instant);
            }
        }
        self.links.update_paces(devices, now);
        self.observation.read_identities(now)?;
        self.observation.read_policies(now)
    }

    fn handle_notice(&mut self, notice: Notice) {
        match notice {
            Notice::Settled(ticket) => self.observation.committed(ticket),
            Notice::Failed(document, reason) => {
                self.observation.failed(&document, &reason, Moment::now());
            }
            Notice::OverQuota(document) => self.observation.over_quota(&document, Moment::now()),
            Notice::Diverged(document) => self.observation.diverged(&document, Moment::now()),
            Notice::Journaled { document, events, bytes } => {
                if self.growth.note(&document, events, bytes) {
                    // A full queue drops the request; the document is due again after further
                    // growth.
                    drop(self.context.compactions.try_send((self.app.clone(), document)));
                }
            }
        }
    }

    /// Starts to wait for permission to decode.
    fn admit(&self, frame_bytes: usize) -> AbortOnDropHandle<Option<OwnedSemaphorePermit>> {
        let budget = self.context.observer.metrics.memory.clone();
        let jobs = self.context.jobs.clone();
        let bytes = frame_bytes.max(usize::from(self.has_large_output) * LARGE_OUTPUT_BYTES_MIN);
        let wait = async move {
            budget.admit_decoding(bytes, || jobs.capacity() < jobs.max_capacity()).await
        };
        // On its own task, so that its place in the queue doesn't hold others up while this formation does other work.
        AbortOnDropHandle::new(tokio::spawn(wait))
    }

    /// Processes an arrival and those queued after it. Opens and closes links, and returns the frames.
    fn gather(&mut self, first: Arrival) -> VecDeque<Arrival> {
        let mut next = Some(first);
        let mut frames = VecDeque::new();
        while let Some(arrival) = next {
            match arrival {
                Arrival::Connected { link, peer, handle } => {
                    if !self.observation.devices.is_active() {
                        self.rounds.resume();
                    }
                    self.links.add(link, peer, *handle, &mut self.observation, Moment::now());
                    self.progress.record_link_change();
                }
                Arrival::Closed { .. } if !frames.is_empty() => {
                    // Frames that the device sent before the link closed are handled first.
                    self.backlog.push_front(arrival);
                    break;
                }
                Arrival::Closed { link } => {
                    self.links.remove(link, &mut self.observation, Moment::now());
                    self.has_closed_link = true;
                    self.progress.record_link_change();
                }
                Arrival::Frame { ref receipt, .. } | Arrival::Partial { ref receipt, .. }
                    if self.decoder.is_none() && (receipt.is_large() || self.has_large_output) =>
                {
                    if frames.is_empty() {
                        self.admission = Some(self.admit(receipt.bytes()));
                    }
                    self.backlog.push_front(arrival);
                    break;
                }
                frame => frames.push_back(frame),
            }
            if frames.len() >= BATCH_FRAMES_MAX {
                drop_superseded_snapshots(&mut frames);
                if frames.len() >= BATCH_FRAMES_MAX {
                    break;
                }
            }
            next = self.backlog.pop_front().or_else(|| self.arrivals.try_recv().ok());
        }
        frames
    }
}

/// Sleeps until `time`, or indefinitely if it is `None`.
async fn sleep_until(time: Option<Instant>) {
    match time {
        // A timer rounds up to the next millisecond, and frames that keep arriving would always win the race.
        Some(time) if time <= Instant::now() => {}
        Some(time) => tokio::time::sleep_until(time.into()).await,
        None => std::future::pending().await,
    }
}

/// Returns the oldest arrival. Cancel-safe.
async fn next(
    backlog: &mut VecDeque<Arrival>,
    arrivals: &mut mpsc::Receiver<Arrival>,
) -> Option<Arrival> {
    match backlog.pop_front() {
        None => arrivals.recv().await,
        waiting => waiting,
    }
}
