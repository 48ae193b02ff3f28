//! Starting, advancing, canceling and evicting jobs.

use std::mem::discriminant;

use super::work::{ApplyContext, Decided, found, reject, truncated};
use super::{coverage, sink_row};
use crate::command::{Actor, CancelJob, ReportJob, StartJob};
use crate::ids::OrgId;
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{
    Comparison, DeadLetter, DeadLetterState, JOBS_KEPT, Job, JobProgress, JobState, JobTask,
};
use crate::rejection::Message;
use crate::space::Space;

/// Starts a verification or a backup.
pub(super) fn start(work: &mut ApplyContext<'_>, actor: &Actor, command: &StartJob) -> Decided {
    let owner = command.owner();
    if let Some(org) = owner {
        work.parent_organization(org)?;
    }
    let task = match command {
        StartJob::Verify(_) => JobTask::Verify(query::audit_head(&work.rows, owner)?),
        StartJob::Backup => JobTask::Backup,
        StartJob::VerifySink { org_id, sink_id, repair } => {
            sink_row::existing(work, org_id, sink_id)?;
            JobTask::VerifySink { sink_id: sink_id.clone(), repair: *repair }
        }
    };
    let is_alike = |job: &Job| match (&job.task, &task) {
        (JobTask::VerifySink { sink_id: a, .. }, JobTask::VerifySink { sink_id: b, .. }) => a == b,
        (running, new) => discriminant(running) == discriminant(new),
    };
    if query::jobs(&work.rows, owner)?.iter().any(|job| job.finished_at.is_none() && is_alike(job))
    {
        return reject(Message::JobRunning);
    }
    add(work, actor, owner, task)?;
    Ok(Outcome::Done)
}

/// Stores a new job under the log index of the current command.
pub(super) fn add(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    owner: Option<&OrgId>,
    task: JobTask,
) -> Decided<()> {
    let kept = query::jobs(&work.rows, owner)?;
    if kept.len() >= JOBS_KEPT
        && let Some(oldest) = kept.iter().min_by_key(|job| (job.finished_at.is_none(), job.index))
    {
        work.rows.delete(Space::Job, keys::job(owner, oldest.index))?;
    }
    let job = Job {
        org_id: owner.cloned(),
        index: work.entry.index,
        total: match &task {
            JobTask::Redrive { sequences, .. } => sequences.len() as u64,
            JobTask::Verify(head) => head.number,
            JobTask::Backup => 1,
            JobTask::VerifySink { .. } => document_count(work, owner)?,
        },
        task,
        progress: JobProgress::default(),
        began_at: work.entry.now,
        began_by: truncated(&actor.principal).to_owned(),
        finished_at: None,
    };
    write(work, job, JobProgress::default())
}

fn document_count(work: &ApplyContext<'_>, owner: Option<&OrgId>) -> Decided<u64> {
    let Some(org) = owner else { return Ok(0) };
    let formations = query::formations(&work.rows, org, None, usize::MAX)?;
    Ok(formations.iter().map(|formation| u64::from(formation.documents)).sum())
}

/// Stores the results of an organization's finished redrives. Called before an operator's command modifies
/// the dead letters from which those results are derived.
pub(super) fn finish_redrives(work: &mut ApplyContext<'_>, org: &OrgId) -> Decided<()> {
    for job in query::jobs(&work.rows, Some(org))? {
        let progress = query::job_progress(&work.rows, &job)?;
        if progress.state != job.progress.state {
            write(work, job, progress)?;
        }
    }
    Ok(())
}

/// Cancels a job. Dead letters that a redrive has not delivered return to the rejected state.
pub(super) fn cancel(work: &mut ApplyContext<'_>, command: &CancelJob) -> Decided {
    let job = query::job(&work.rows, command.org_id.as_ref(), command.index)?;
    let job = found(job, || Message::JobNotFound { index: command.index })?;
    let progress = query::job_progress(&work.rows, &job)?;
    if progress.state != JobState::Running {
        return Ok(Outcome::Done);
    }
    if let Some(org) = &job.org_id
        && let JobTask::Redrive { sink_id, .. } = &job.task
    {
        for letter in query::dead_letters_of_job(&work.rows, &job)? {
            let key = keys::dead_letter(org, sink_id, letter.sequence);
            work.rows.put_record(
                Space::DeadLetter,
                key,
                &DeadLetter { state: DeadLetterState::Rejected, ..letter },
            )?;
        }
        work.effects.letters = true;
    }
    write(work, job, JobProgress { state: JobState::Cancelled, ..progress })?;
    Ok(Outcome::Done)
}

/// Records the leader's progress, unless the job was canceled or evicted in the meantime.
pub(super) fn report(work: &mut ApplyContext<'_>, command: ReportJob) -> Decided {
    let job = query::job(&work.rows, command.org_id.as_ref(), command.index)?;
    if let Some(job) = job.filter(|job| job.finished_at.is_none()) {
        if let Some(org) = &job.org_id
            && let JobTask::VerifySink { sink_id, repair } = &job.task
        {
            if command.progress.state != JobState::Running {
                coverage::record_verification(work, org, sink_id, &command.progress)?;
            } else if *repair {
                coverage::record_repair(work, org, sink_id)?;
            }
        }
        write(work, job, command.progress)?;
    }
    Ok(Outcome::Done)
}

fn write(work: &mut ApplyContext<'_>, mut job: Job, progress: JobProgress) -> Decided<()> {
    if progress.state != JobState::Running {
        job.finished_at = Some(work.entry.now);
        if let JobTask::Redrive { sequences, .. } = &mut job.task {
            sequences.clear();
        }
    }
    if let Some(Comparison { equal, different, skipped, .. }) = &progress.comparison {
        job.total = equal.saturating_add(*different).saturating_add(*skipped);
    }
    let message = progress.message.as_deref().map(|text| truncated(text).to_owned());
    job.progress = JobProgress { message, ..progress };
    Ok(work.rows.put_record(Space::Job, keys::job(job.org_id.as_ref(), job.index), &job)?)
}
