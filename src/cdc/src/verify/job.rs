//! Runs one job from start to finish, and reports its progress.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use peat_gateway_api_types::EventOptions;
use peat_gateway_host::causes::chain;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::ReportJob;
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::record::{JobProgress, Sink, SinkKind};
use peat_gateway_state::{Command, Outcome, Reader, query};
use tokio_util::task::AbortOnDropHandle;

use super::findings::{Findings, Mode};
use super::leftovers::other_destinations;
use super::{Environment, Error};
use crate::gate::Gates;
use crate::journal::ReplicatedJournal;
use crate::open::{self, Opened};

/// Maximum number of passes after the first. Documents that are still skipped or different are then reported.
const EXTRA_PASSES_MAX: usize = 4;
/// Maximum wait for the sink to catch up before another pass.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between reads of the cursor during that wait.
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between progress reports, and between attempts to report the result.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// A running job, as stored in the replicated state.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Request {
    /// The job's log index. It comes first, so that requests sort by age.
    pub(super) index: u64,
    pub(super) org_id: OrgId,
    pub(super) sink_id: SinkId,
    pub(super) repair: bool,
}

/// The context that all passes of a job share.
pub(super) struct Verification {
    /// The sink when the job started.
    pub(super) sink: Sink,
    pub(super) opened: Opened,
    /// The destinations of the organization's sinks that deliver elsewhere.
    pub(super) elsewhere: Vec<SinkKind>,
    pub(super) gates: Arc<Gates>,
    pub(super) journal: Arc<ReplicatedJournal>,
    pub(super) reporter: Arc<Reporter>,
}

/// Reports a job's progress to the cluster.
pub(super) struct Reporter {
    work: LeaderWork,
    request: Request,
    /// Number of documents that the first pass has compared.
    pub(super) compared: AtomicU64,
}

/// Runs a job, and returns once its result is committed.
pub(super) async fn run(environment: Arc<Environment>, request: Request) {
    let work = environment.work.clone();
    let reporter = Arc::new(Reporter { work, request, compared: AtomicU64::new(0) });
    // In a separate task, a panic fails the job instead of leaving it running.
    let verifying =
        AbortOnDropHandle::new(tokio::spawn(verify(environment, Arc::clone(&reporter))));
    let result = tokio::select! {
        result = verifying => result.map_err(Error::from).and_then(|result| result),
        never = reporter.report_periodically() => match never {},
    };
    let progress = result
        .unwrap_or_else(|error| Findings::default().result(Mode::Compare, Some(chain(&error))));
    while let Err(error) = reporter.report(progress.clone()).await {
        tracing::warn!(error = %chain(&error), "failed to report a sink's verification; retrying");
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
}

async fn verify(
    environment: Arc<Environment>,
    reporter: Arc<Reporter>,
) -> Result<JobProgress, Error> {
    let Environment { work, journal, settings, gates } = &*environment;
    let Request { org_id, sink_id, repair, .. } = reporter.request.clone();
    let sink = work.read(move |view| query::sink(view, &org_id, &sink_id)).await?;
    let sink = sink.ok_or(Error::Deleted)?;
    // The request was checked too, but the sink may have been changed since.
    if sink.filter.kinds.is_some() {
        return Err(Error::Filtered);
    }
    let mode = match (repair, sink.enabled) {
        (false, _) => Mode::Compare,
        (true, true) => Mode::Repair,
        (true, false) => Mode::Paused,
    };
    let opened = Box::pin(open::for_verification(journal, settings, &sink)).await?;
    let org_id = sink.org_id.clone();
    let sinks = work.read(move |view| query::sinks(view, &org_id, None, usize::MAX)).await?;
    let elsewhere = other_destinations(&sink, sinks).await;
    let verification = Arc::new(Verification {
        sink,
        opened,
        elsewhere,
        gates: Arc::clone(gates),
        journal: Arc::clone(journal),
        reporter,
    });
    let mut findings = Findings::default();
    let error = Box::pin(verification.run_passes(mode, &mut findings)).await.err();
    Ok(findings.result(mode, error.map(|error| chain(&error))))
}

impl Verification {
    async fn run_passes(
        self: &Arc<Self>,
        mode: Mode,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        self.compare(None, findings).await?;
        for _ in 0..EXTRA_PASSES_MAX {
            let pending = findings.pending(mode);
            if pending.is_empty() || !self.sink.enabled {
                break;
            }
            if mode == Mode::Repair {
                self.repair(findings).await?;
            }
            tokio::time::timeout(CATCH_UP_TIMEOUT, self.catch_up()).await.unwrap_or(Ok(()))?;
            self.compare(Some(pending), findings).await?;
        }
        self.confirm_devices().await
    }

    /// Fails unless the destination's devices equal the gateway's. The worker corrects them every few seconds, so a
    /// difference means nothing by itself, and is corrected here too.
    async fn confirm_devices(&self) -> Result<(), Error> {
        if !self.sink.enabled || !EventOptions::of(&self.sink.sink_type).devices {
            return Ok(());
        }
        self.reporter.confirm_leadership().await?;
        self.opened.destination.write_devices().await.map_err(Error::Devices)
    }

    /// Waits until the sink has acknowledged the events that the journal has now.
    async fn catch_up(self: &Arc<Self>) -> Result<(), Error> {
        let last = self.read(|this, view| Ok(query::journal_bounds(view, &this.sink.org_id)?.last));
        let last = last.await?;
        loop {
            let cursor = self
                .read(|this, view| Ok(query::cursor(view, &this.sink.org_id, &this.sink.sink_id)?));
            if cursor.await?.is_none_or(|cursor| cursor.acknowledged >= last) {
                return Ok(());
            }
            tokio::time::sleep(CATCH_UP_POLL_INTERVAL).await;
        }
    }

    /// Reads a new view of this node's state on a blocking thread.
    pub(super) async fn read<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&Self, &dyn Reader) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let this = Arc::clone(self);
        self.reporter.work.read(move |view| Ok(read(&this, view))).await?
    }
}

impl Reporter {
    /// Commits a progress report, which succeeds only while this node is the leader.
    pub(super) async fn confirm_leadership(&self) -> Result<(), Error> {
        let done = self.compared.load(Ordering::Relaxed);
        self.report(JobProgress { done, ..JobProgress::default() }).await
    }

    async fn report_periodically(&self) -> Infallible {
        let mut reported = 0;
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            let compared = self.compared.load(Ordering::Relaxed);
            if compared != reported && self.confirm_leadership().await.is_ok() {
                reported = compared;
            }
        }
    }

    async fn report(&self, progress: JobProgress) -> Result<(), Error> {
        let org_id = Some(self.request.org_id.clone());
        let index = self.request.index;
        let report = ReportJob { fence: self.work.fence, org_id, index, progress };
        match self.work.propose(Command::ReportJob(report)).await?.outcome {
            Outcome::Rejected(rejection) => Err(Error::Rejected(rejection.detail)),
            _ => Ok(()),
        }
    }
}
