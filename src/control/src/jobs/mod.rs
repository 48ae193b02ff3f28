//! Jobs: long-running operations that are visible from any node and survive leader changes.
//!
//! A job's ID consists of its owner and the log index at which it started: `acme.8412`, `cluster.77`.

pub(crate) mod runner;
mod verify_sink;

use std::cmp::Reverse;

use peat_gateway_api_types::{ComparisonView, JobKind, JobState, JobView};
use peat_gateway_state::audit::{CLUSTER_CHAIN, chain_name};
use peat_gateway_state::command::{CancelJob, StartJob};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{self, Job, JobProgress, JobTask, KeyRewrap};
use peat_gateway_state::{Command, Reader, query};

use crate::access::{Operation, Resource, authorize};
use crate::cluster::vitals::Nodes;
use crate::store::Store;
use crate::{Call, Error, Kind, Reply, Snapshot, existing_organization, org_id};

/// The operations that a kind of job requires.
struct Operations {
    view: Operation,
    /// Required to start or cancel the job.
    control: Operation,
}

fn operations(kind: JobKind, owner: Option<&str>) -> Operations {
    match kind {
        JobKind::Redrive | JobKind::VerifySink => {
            Operations { view: Operation::ReadSink, control: Operation::UpdateSink }
        }
        JobKind::Rewrap => Operations { view: Operation::ReadKeys, control: Operation::RotateKeys },
        JobKind::Verify if owner.is_some() => {
            Operations { view: Operation::ReadAudit, control: Operation::ReadAudit }
        }
        JobKind::Verify => {
            Operations { view: Operation::ReadClusterAudit, control: Operation::ReadClusterAudit }
        }
        JobKind::Backup => {
            Operations { view: Operation::ReadCluster, control: Operation::SaveSnapshot }
        }
    }
}

/// Starts, lists, cancels and runs jobs.
#[derive(Clone)]
pub struct Jobs {
    store: Store,
    nodes: Nodes,
}

impl Jobs {
    pub(crate) fn new(store: Store, nodes: Nodes) -> Self {
        Self { store, nodes }
    }

    /// Lists the jobs of an organization or the cluster that are visible to the caller, newest first.
    pub async fn list(
        &self,
        call: &Call,
        owner: Option<&str>,
    ) -> Result<Reply<Vec<JobView>>, Error> {
        authorize_owner(call, owner)?;
        visible(call, self.store.read(call).await?, owner).await
    }

    /// Returns a job.
    pub async fn get(&self, call: &Call, id: &str) -> Result<Reply<JobView>, Error> {
        pick(self.list(call, JobId::parse(id).owner).await?, id)
    }

    /// Starts a verification or a backup.
    pub async fn start(
        &self,
        call: &Call,
        kind: JobKind,
        owner: Option<&str>,
    ) -> Result<Reply<JobView>, Error> {
        authorize(&call.caller, operations(kind, owner).control, resource(owner))?;
        let command = match (kind, owner) {
            (JobKind::Verify, _) => StartJob::Verify(owner.map(org_id).transpose()?),
            (JobKind::Backup, None) => StartJob::Backup,
            (JobKind::Backup, Some(_)) => {
                return Err(Error::field(
                    "invalid_job",
                    "/org_id",
                    "a backup covers the whole cluster; omit the organization",
                ));
            }
            (JobKind::Redrive | JobKind::Rewrap, _) => {
                let detail = "start a redrive at a sink's dead-letters/redrive, and a re-wrap at /cluster/keys/rewrap";
                return Err(Error::field("invalid_job", "/kind", detail));
            }
            (JobKind::VerifySink, _) => {
                let detail =
                    "start the verification of a sink at /orgs/{org_id}/sinks/{sink_id}/verify";
                return Err(Error::field("invalid_job", "/kind", detail));
            }
        };
        self.propose(call, owner, command).await
    }

    /// Proposes a job, and returns it as it is once this node has applied the command.
    async fn propose(
        &self,
        call: &Call,
        owner: Option<&str>,
        command: StartJob,
    ) -> Result<Reply<JobView>, Error> {
        let index = self.store.propose(call, Command::StartJob(command)).await?.index;
        let id = job_id(owner.unwrap_or(CLUSTER_CHAIN), index);
        pick(visible(call, self.store.read_since(index).await?, owner).await?, &id)
    }

    /// Cancels a job. A job that has already finished is returned unchanged.
    pub async fn cancel(&self, call: &Call, id: &str) -> Result<Reply<JobView>, Error> {
        let JobId { owner, index } = JobId::parse(id);
        let job = self.get(call, id).await?;
        authorize(&call.caller, operations(job.value.kind, owner).control, resource(owner))?;
        if job.value.state != JobState::Running {
            return Ok(job);
        }
        if !job.value.cancellable {
            let detail = "re-wraps and backups run to completion; only redrives and verifications can be canceled";
            return Err(Error::new(Kind::Conflict, "job_not_cancellable", detail));
        }
        let command = CancelJob { org_id: owner.map(OrgId::from_trusted), index };
        let cancelled = self.store.propose(call, Command::CancelJob(command)).await?;
        pick(visible(call, self.store.read_since(cancelled.index).await?, owner).await?, id)
    }

    /// Returns the ID of the job that a redrive started, if any.
    pub fn redrive_job_id(&self, org: &str, letters: &Reply<u64>) -> Option<String> {
        (letters.value > 0).then(|| job_id(org, letters.index))
    }
}

fn job_id(owner: &str, index: u64) -> String {
    format!("{owner}.{index}")
}

/// The parts of a job ID.
struct JobId<'a> {
    /// The organization; `None` for a job of the cluster.
    owner: Option<&'a str>,
    index: u64,
}

impl<'a> JobId<'a> {
    /// Splits a job ID. A malformed ID yields index 0, which matches no job.
    fn parse(id: &'a str) -> Self {
        let (owner, index) = id.split_once('.').unwrap_or((CLUSTER_CHAIN, ""));
        Self {
            owner: Some(owner).filter(|owner| *owner != CLUSTER_CHAIN),
            index: index.parse().unwrap_or(0),
        }
    }
}

fn resource(owner: Option<&str>) -> Resource<'_> {
    owner.map_or(Resource::Platform, Resource::Organization)
}

fn authorize_owner(call: &Call, owner: Option<&str>) -> Result<(), Error> {
    let operation =
        if owner.is_some() { Operation::ReadOrganization } else { Operation::ReadCluster };
    authorize(&call.caller, operation, resource(owner))
}

async fn visible(
    call: &Call,
    snapshot: Snapshot,
    owner: Option<&str>,
) -> Result<Reply<Vec<JobView>>, Error> {
    let org = owner.map(org_id).transpose()?;
    org.iter().try_for_each(|org| existing_organization(&snapshot, org))?;
    let mut jobs = snapshot.read_long(move |reader| all_of(reader, org.as_ref())).await?;
    jobs.value.retain(|job| call.caller.may(operations(job.kind, owner).view, resource(owner)));
    for comparison in jobs.value.iter_mut().filter_map(|job| job.comparison.as_mut()) {
        comparison.differences.retain(|difference| {
            let formation = Resource::Formation(owner.unwrap_or_default(), &difference.app_id);
            call.caller.may(Operation::ReadDocument, formation)
        });
    }
    Ok(jobs)
}

fn all_of(reader: &dyn Reader, owner: Option<&OrgId>) -> Result<Vec<JobView>, Error> {
    let mut jobs = Vec::new();
    for job in query::jobs(reader, owner)? {
        jobs.push(view(query::job_progress(reader, &job)?, job));
    }
    jobs.extend(query::key_rewrap(reader)?.filter(|_| owner.is_none()).map(rewrap_view));
    jobs.sort_by_key(|job| Reverse(JobId::parse(&job.job_id).index));
    Ok(jobs)
}

fn pick(Reply { value, index }: Reply<Vec<JobView>>, id: &str) -> Result<Reply<JobView>, Error> {
    let value = value
        .into_iter()
        .find(|job| job.job_id == id)
        .ok_or_else(|| Error::not_found("job", id))?;
    Ok(Reply { value, index })
}

fn view(progress: JobProgress, job: Job) -> JobView {
    let (kind, sink_id) = match job.task {
        JobTask::Redrive { sink_id, .. } => (JobKind::Redrive, Some(sink_id.to_string())),
        JobTask::Verify(_) => (JobKind::Verify, None),
        JobTask::Backup => (JobKind::Backup, None),
        JobTask::VerifySink { sink_id, .. } => (JobKind::VerifySink, Some(sink_id.to_string())),
    };
    let state = match progress.state {
        record::JobState::Running => JobState::Running,
        record::JobState::Done => JobState::Done,
        record::JobState::Failed => JobState::Failed,
        record::JobState::Cancelled => JobState::Cancelled,
    };
    JobView {
        job_id: job_id(chain_name(job.org_id.as_ref()), job.index),
        kind,
        org_id: job.org_id.map(|org| org.to_string()),
        sink_id,
        state,
        total: job.total,
        done: progress.done,
        failed: progress.failed,
        began_at: job.began_at,
        began_by: Some(job.began_by),
        finished_at: job.finished_at,
        message: progress.message,
        cancellable: state == JobState::Running && kind != JobKind::Backup,
        comparison: progress.comparison.map(ComparisonView::from),
    }
}

/// A re-wrap has its own record. Its first pass does the work; later passes only look for late writes.
fn rewrap_view(rewrap: KeyRewrap) -> JobView {
    let looked_at = if rewrap.pass > 1 { rewrap.total } else { rewrap.looked_at.min(rewrap.total) };
    JobView {
        job_id: job_id(CLUSTER_CHAIN, rewrap.index),
        kind: JobKind::Rewrap,
        org_id: None,
        sink_id: None,
        state: match (rewrap.finished_at, rewrap.failed) {
            (None, _) => JobState::Running,
            (Some(_), 0) => JobState::Done,
            (Some(_), _) => JobState::Failed,
        },
        total: rewrap.total,
        done: looked_at.saturating_sub(rewrap.failed),
        failed: rewrap.failed,
        began_at: rewrap.began_at,
        began_by: None,
        finished_at: rewrap.finished_at,
        message: rewrap.failure,
        cancellable: false,
        comparison: None,
    }
}
