//! Leader task that advances running jobs. Each step starts from the replicated state, so a new leader needs no
//! handover.

use std::time::Duration;

use peat_gateway_host::periodic::Periodic;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::command::ReportJob;
use peat_gateway_state::query::{self, AuditFault};
use peat_gateway_state::record::{AuditHead, Job, JobProgress, JobState, JobTask};
use peat_gateway_state::{Command, ReadError, Reader};

use super::Jobs;
use crate::Error;
use crate::cluster::vitals::MemberQuery;
use peat_gateway_backup::BackupStatus;

/// Minimum delay between rounds. After a longer round, the delay equals that round's duration.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// Number of audit entries verified between two progress reports.
const VERIFY_STEP_ENTRIES: u64 = 100_000;

impl Jobs {
    /// Advances jobs indefinitely. Cancel-safe.
    pub async fn run(&self, work: &LeaderWork) {
        let jobs = self.clone();
        let work = work.clone();
        let schedule =
            Periodic::new("advance running jobs", ROUND_INTERVAL).throttled(1, Duration::MAX);
        schedule.run(async move || Ok(jobs.advance(&work).await?)).await;
    }

    async fn advance(&self, work: &LeaderWork) -> Result<(), Error> {
        for job in work.read(query::running_jobs).await? {
            let org_id = job.org_id.clone();
            let index = job.index;
            let before = job.progress.clone();
            let progress = match job.task {
                JobTask::Redrive { .. } => {
                    work.read(move |view| query::job_progress(view, &job)).await?
                }
                JobTask::Verify(head) => work.read(move |view| verify(view, &job, head)).await?,
                JobTask::Backup => self.back_up(&job).await?,
                // Delivery runs these jobs, because it has the destinations.
                JobTask::VerifySink { .. } => continue,
            };
            if progress != before {
                work.propose(Command::ReportJob(ReportJob {
                    fence: work.fence,
                    org_id,
                    index,
                    progress,
                }))
                .await?;
            }
        }
        Ok(())
    }

    /// Requests snapshots until a member has saved one that contains the job's own log entry.
    async fn back_up(&self, job: &Job) -> Result<JobProgress, Error> {
        let mut is_saving = false;
        let mut can_save = false;
        let mut failure =
            "no responding node is configured to save backups: set PEAT_BACKUP_DIR".to_owned();
        for member in
            self.nodes.query_all::<Option<BackupStatus>>(MemberQuery::Backups).await?.value
        {
            let Ok(Some(status)) = member.answer else { continue };
            if let Some(saved) = status.snapshots.iter().find(|saved| saved.index >= job.index) {
                return Ok(finished(1, Ok(format!("{} saved {}", member.name, saved.name))));
            }
            is_saving |= status.saving;
            match status.failure.filter(|failure| failure.at >= job.began_at) {
                Some(failed) => failure = format!("{}: {}", member.name, failed.reason),
                None => can_save = true,
            }
        }
        if !can_save {
            return Ok(finished(0, Err(failure)));
        }
        if !is_saving {
            self.nodes.query_all::<Option<BackupStatus>>(MemberQuery::BackUpNow).await?;
        }
        Ok(JobProgress::default())
    }
}

/// Verifies the next part of a chain.
fn verify(view: &dyn Reader, job: &Job, head: AuditHead) -> Result<JobProgress, ReadError> {
    let chain = job.org_id.as_ref();
    let floor = query::audit_floor(view, job.org_id.as_ref())?;
    // Retention verifies what it removes, and may overtake the job.
    let done = job.progress.done.max(floor.number);
    let head = if floor.number > head.number { floor } else { head };
    let hash = query::audit_entry(view, chain, done)?.map_or(floor.hash, |entry| entry.hash);
    let mut end = AuditHead { number: done, hash };
    let mut fault = None;
    let last = head.number.min(done + VERIFY_STEP_ENTRIES);
    query::scan_audit(view, chain, done + 1..last + 1, false, &mut |entry| {
        fault = AuditFault::of(&entry, end);
        if fault.is_none() {
            end = AuditHead { number: entry.number, hash: entry.hash };
        }
        fault.is_none()
    })?;
    let result = if end.number < last {
        Err(format!("entry {} is {}", end.number + 1, fault.unwrap_or(AuditFault::Missing).word()))
    } else if last < head.number {
        return Ok(JobProgress { done: last, ..JobProgress::default() });
    } else if end != head {
        Err(format!("entry {last} doesn't match the chain's head"))
    } else {
        Ok(format!("intact up to hash {}", head.hash))
    };
    Ok(finished(end.number, result))
}

fn finished(done: u64, result: Result<String, String>) -> JobProgress {
    match result {
        Ok(message) => JobProgress {
            state: JobState::Done,
            done,
            failed: 0,
            message: Some(message),
            comparison: None,
        },
        Err(message) => JobProgress {
            state: JobState::Failed,
            done,
            failed: 1,
            message: Some(message),
            comparison: None,
        },
    }
}
