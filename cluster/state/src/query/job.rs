//! Reads of jobs.

use super::{dead_letters, record, records, scan_records, sink};
use crate::ids::OrgId;
use crate::keys;
use crate::record::{DeadLetter, DeadLetterState, Job, JobProgress, JobState, JobTask};
use crate::space::{ReadError, Reader, Space};

/// Returns a job as it is stored.
pub fn job(
    reader: &dyn Reader,
    owner: Option<&OrgId>,
    index: u64,
) -> Result<Option<Job>, ReadError> {
    record(reader, Space::Job, &keys::job(owner, index))
}

/// Returns the jobs of an organization or of the cluster, oldest first.
pub fn jobs(reader: &dyn Reader, owner: Option<&OrgId>) -> Result<Vec<Job>, ReadError> {
    records(reader, Space::Job, &keys::audit_range(owner), usize::MAX)
}

/// Returns the running jobs of all owners that aren't moving. Reads every job, so it is for background work only.
pub fn running_jobs(reader: &dyn Reader) -> Result<Vec<Job>, ReadError> {
    let mut running = Vec::new();
    let moving = super::moving_organizations(reader)?;
    scan_records(reader, Space::Job, &keys::full_range(), false, &mut |_, job: Job| {
        let is_moving = job.org_id.as_ref().is_some_and(|org| moving.contains(org));
        running.extend((job.finished_at.is_none() && !is_moving).then_some(job));
        true
    })?;
    Ok(running)
}

/// Returns the dead letters of a running redrive that are neither delivered nor discarded.
pub fn dead_letters_of_job(reader: &dyn Reader, job: &Job) -> Result<Vec<DeadLetter>, ReadError> {
    let Some(org) = &job.org_id else { return Ok(Vec::new()) };
    let JobTask::Redrive { sink_id, sequences } = &job.task else { return Ok(Vec::new()) };
    let mut left = dead_letters(reader, org, sink_id, None, usize::MAX)?;
    left.retain(|letter| sequences.binary_search(&letter.sequence).is_ok());
    Ok(left)
}

/// Returns a job's progress. For a running redrive it is derived from the dead letters, so the delivery
/// workers don't need to report it.
pub fn job_progress(reader: &dyn Reader, job: &Job) -> Result<JobProgress, ReadError> {
    if job.finished_at.is_some() {
        return Ok(job.progress.clone());
    }
    let Some(org) = &job.org_id else { return Ok(job.progress.clone()) };
    let JobTask::Redrive { sink_id, .. } = &job.task else { return Ok(job.progress.clone()) };
    if sink(reader, org, sink_id)?.is_none() {
        return Ok(JobProgress { state: JobState::Cancelled, ..JobProgress::default() });
    }
    let left = dead_letters_of_job(reader, job)?;
    let refused: Vec<_> =
        left.iter().filter(|letter| letter.state == DeadLetterState::Rejected).collect();
    let state = match left.len() {
        0 => JobState::Done,
        left if left == refused.len() => JobState::Failed,
        _ => JobState::Running,
    };
    Ok(JobProgress {
        state,
        done: job.total.saturating_sub(left.len() as u64),
        failed: refused.len() as u64,
        message: refused.first().map(|letter| letter.answer.clone()),
        comparison: None,
    })
}
