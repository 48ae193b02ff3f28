//! The leader's task that collects the problems, and runs one task per notifier so that none delays another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_cdc::Outbox;
use peat_gateway_documents::query::Selector;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::periodic::{Activation, Periodic};
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::{Command, NotifierUpdate, ReportNotifier};
use peat_gateway_state::query;
use peat_gateway_state::record::{NotifiedProblem, Notifier};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::Notifiers;
use super::message::{self, Part};
use super::selection::{self, Found};
use super::tracker::Tracker;
use crate::monitoring::problems::{self, Entry};
use crate::organizations::moves::is_moving;

/// Interval between two collections. A notifier makes at most one attempt after each.
const INTERVAL: Duration = Duration::from_secs(1);
/// With many problems or notifiers, the pause is this multiple of the time that a collection takes, up to the maximum.
const IDLE_FACTOR: u32 = 20;
const INTERVAL_MAX: Duration = Duration::from_secs(5);
/// Maximum size of a problem's subject and message, which keeps a notifier's problems within one command.
const TEXT_BYTES_MAX: usize = 512;

/// The current problems and the endings of former ones by organization, with those of the cluster and its nodes under `None`.
type Collected = Arc<BTreeMap<Option<String>, Vec<Found>>>;

impl Notifiers {
    /// Sends the notifiers' messages until the future is dropped.
    pub async fn run(self, work: LeaderWork, registry: ProblemRegistry) {
        let collected = watch::Sender::new(Collected::default());
        let leading_since = unix_ms();
        let mut tasks = BTreeMap::new();
        let activate = async move || -> Activation {
            let notifiers = work.read(query::all_notifiers).await?;
            let mut previous = std::mem::take(&mut tasks);
            for notifier in &notifiers {
                let task = previous.remove(&notifier.revision).unwrap_or_else(|| {
                    let sender = Sender {
                        work: work.clone(),
                        resource: self.clone(),
                        notifier: notifier.clone(),
                        tracker: Tracker::new(leading_since),
                        outbox: None,
                    };
                    AbortOnDropHandle::new(tokio::spawn(sender.run(collected.subscribe())))
                });
                tasks.insert(notifier.revision, task);
            }
            drop(previous);
            if !notifiers.is_empty() {
                let has_platform = notifiers.iter().any(|notifier| notifier.org_id.is_none());
                collected.send_replace(self.collect(&registry, has_platform).await?);
            }
            Ok(())
        };
        let schedule = Periodic::new("collect problems for notifiers", INTERVAL);
        schedule.throttled(IDLE_FACTOR, INTERVAL_MAX).run(activate).await;
    }

    async fn collect(
        &self,
        registry: &ProblemRegistry,
        has_platform: bool,
    ) -> Result<Collected, crate::Error> {
        let mut entries = problems::shared(registry);
        if has_platform {
            entries.extend(problems::of_members(&self.nodes, registry).await?);
        }
        let public_url = self.public_url.get();
        let mut collected = BTreeMap::<_, Vec<_>>::new();
        for entry in entries.into_iter().filter(|entry| entry.details.quiet_until <= unix_ms()) {
            let found = found(entry, &public_url);
            collected.entry(found.problem.org_id.clone()).or_default().push(found);
        }
        Ok(Arc::new(collected))
    }
}

fn found(Entry { view, details }: Entry, public_url: &str) -> Found {
    let cut = |mut text: String| {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        text
    };
    let mut notified = NotifiedProblem::default();
    notified.org_id = Some(view.org_id).filter(|org| !org.is_empty());
    notified.kind = view.kind;
    notified.node = view.node;
    notified.since = view.since;
    notified.subject = cut(view.subject);
    notified.message = cut(view.message);
    notified.link = Some(cut(format!("{public_url}{}", view.link)));
    notified.ending = details.ending.map(str::to_owned);
    Found { problem: notified, formation: view.app_id, device: details.device }
}

/// Runs one revision of a notifier.
struct Sender {
    work: LeaderWork,
    resource: Notifiers,
    notifier: Notifier,
    tracker: Tracker,
    /// The index of the pending message, and what is left of it.
    outbox: Option<(u64, Outbox<Part>)>,
}

impl Sender {
    async fn run(mut self, mut collected: watch::Receiver<Collected>) {
        let mut is_stale = false;
        while collected.changed().await.is_ok() {
            let current = collected.borrow_and_update().clone();
            // A proposal whose outcome is unknown may have been applied.
            if is_stale && self.reload(None).await.is_err() {
                continue;
            }
            let failure = self.step(&current).await.err();
            is_stale = failure.is_some();
            if let Some(error) = failure {
                tracing::debug!(%error, notifier = self.notifier.name, "failed to record a notifier's progress");
            }
        }
    }

    async fn step(&mut self, collected: &Collected) -> Activation {
        if is_moving(&self.work.handle.local_view(), self.notifier.org_id.as_ref())? {
            return Ok(());
        }
        let owner = self.notifier.org_id.as_ref().map(ToString::to_string);
        let found: Vec<&Found> = match owner {
            Some(_) => collected.get(&owner).into_iter().flatten().collect(),
            None => collected.values().flatten().collect(),
        };
        let selector = self.notifier.settings.selector.as_deref().map(Selector::parse_standing);
        let selected = selector.transpose()?.map(|selector| {
            selection::of_devices(&selector, found.iter().copied(), &self.notifier.open)
        });
        let current: Vec<&NotifiedProblem> = match &selected {
            Some(selected) => selected.iter().collect(),
            None => found.iter().map(|found| &found.problem).collect(),
        };
        if let Some(open) = self.tracker.observe(&self.notifier, &current, unix_ms()) {
            self.report(NotifierUpdate::Queue(open)).await?;
        }
        let Some(pending) = &self.notifier.pending else { return Ok(()) };
        let index = pending.index;
        let mut outbox = match self.outbox.take() {
            Some((of, outbox)) if of == index => outbox,
            _ => Outbox::new(
                Part::new(&self.notifier, pending),
                message::notice(&self.notifier, pending),
            ),
        };
        let is_due = outbox.is_due() && outbox.outcome().is_none();
        let failure = if is_due { self.attempt(&mut outbox).await.err() } else { None };
        if let Some(dropped) = self.outbox.insert((index, outbox)).1.outcome() {
            if dropped > 0 {
                let notifier = &self.notifier.name;
                tracing::warn!(
                    notifier,
                    dropped,
                    "the webhook accepts other messages, but not those about some problems"
                );
            }
            return self.report(NotifierUpdate::Delivered(index)).await;
        }
        let Some(failure) = failure else { return Ok(()) };
        if self.notifier.failure.as_ref() == Some(&failure) {
            return Ok(());
        }
        tracing::warn!(
            error = failure,
            notifier = self.notifier.name,
            "failed to send a notification; retrying"
        );
        self.report(NotifierUpdate::Failed(failure)).await
    }

    /// Makes one attempt. The error is for operators and the log, so it lacks the endpoint's own words.
    async fn attempt(&self, outbox: &mut Outbox<Part>) -> Result<(), String> {
        let opening = async {
            self.resource.open(self.resource.store.read_local().await?, &self.notifier).await
        };
        match opening.await {
            Ok(webhook) => {
                outbox.attempt(webhook.as_ref()).await.map_err(|failure| failure.to_string())
            }
            Err(error) => {
                outbox.back_off(None);
                Err(error.to_string())
            }
        }
    }

    /// Proposes an update, and reads the notifier again. `apply` ignores an update that has already been made.
    async fn report(&mut self, update: NotifierUpdate) -> Activation {
        let Notifier { org_id, name, revision, .. } = &self.notifier;
        let command =
            ReportNotifier::new(self.work.fence, (org_id.clone(), name.clone()), *revision, update);
        let index = self.work.propose(Command::ReportNotifier(command)).await?.index;
        self.reload(Some(index)).await
    }

    /// Reads the notifier as of a log index, or else as of everything that has been committed.
    async fn reload(&mut self, index: Option<u64>) -> Activation {
        let snapshot = match index {
            Some(index) => self.resource.store.read_since(index).await?,
            None => self.resource.store.read_linearizable(0).await?,
        };
        let Notifier { org_id, name, revision, .. } = &self.notifier;
        match query::notifier(snapshot.reader(), org_id.as_ref(), name)? {
            Some(stored) if stored.revision == *revision => self.notifier = stored,
            // The task is about to be replaced, and must not send anything meanwhile.
            _ => self.notifier.pending = None,
        }
        Ok(())
    }
}
