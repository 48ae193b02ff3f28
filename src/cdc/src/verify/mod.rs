//! The `sink verify` job: compares a sink's destination with the gateway, document by document, and optionally
//! repairs it.
//!
//! ```text
//!   cursor ──► read the destination ──► compare with a view ──► findings ──► result
//!     ▲            (digests)                                       │ skipped or different
//!     └────── wait for the sink ◄────── repair (gate closed) ◄─────┘
//! ```
//!
//! A job keeps its findings in memory, so a new leader starts it over.

mod compare;
mod findings;
mod job;
mod leftovers;
mod repair;
mod replicas;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peat_gateway_cluster::ProposeError;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{Job, JobTask};
use peat_gateway_state::{ReadError, query};
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use self::job::Request;
use crate::gate::Gates;
use crate::journal::{ReplicatedJournal, WorkError};
use crate::open::OpenError;
use crate::sinks::{Failure, NodeSettings};

/// Maximum number of jobs that run concurrently. Further ones wait, oldest first.
const JOBS_MAX: usize = 4;
/// Minimum delay between reads of the running jobs. After a slower read, the delay equals that read's duration.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

type DocumentId = (AppId, DocumentKey);

/// Why a job ended early. The text becomes the job's message.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("the sink was deleted")]
    Deleted,
    #[error("the sink was changed or paused during the verification; run `sink verify` again")]
    Changed,
    #[error("a sink that filters on event kinds can't be verified; remove 'kinds' from its filter")]
    Filtered,
    #[error("this sink's destination can't be read back, so it can't be verified")]
    WriteOnly,
    #[error("could not open the destination")]
    Open(#[from] OpenError),
    #[error("could not read the destination")]
    ReadBack(#[source] Failure),
    #[error("could not bring the table of devices up to date")]
    Devices(#[source] Failure),
    #[error("could not repair the destination")]
    Repair(#[source] Failure),
    #[error(
        "timed out waiting for the sink's in-flight deliveries; check `sink status`, then repair again"
    )]
    Busy,
    #[error("could not read the gateway's state")]
    Read(#[from] ReadError),
    #[error("could not commit the job's progress")]
    Propose(#[from] ProposeError),
    #[error("could not record the content that the repair withholds")]
    Record(#[from] WorkError),
    #[error("the job's progress was rejected: {0}")]
    Rejected(String),
    #[error("the verification failed unexpectedly")]
    Task(#[from] JoinError),
    #[error("the job was stopped")]
    Stopped,
}

/// What all jobs of one leader share.
struct Environment {
    work: LeaderWork,
    journal: Arc<ReplicatedJournal>,
    settings: NodeSettings,
    gates: Arc<Gates>,
}

/// Runs verification jobs indefinitely. Dropping the future stops them.
pub(crate) async fn run(
    work: LeaderWork,
    journal: Arc<ReplicatedJournal>,
    settings: NodeSettings,
    gates: Arc<Gates>,
) {
    let environment = Arc::new(Environment { work, journal, settings, gates });
    let mut tasks = BTreeMap::new();
    loop {
        let began = Instant::now();
        match environment.work.read(query::running_jobs).await {
            Ok(jobs) => {
                let requests: BTreeSet<Request> = jobs.into_iter().filter_map(request).collect();
                // This also aborts the tasks of canceled jobs.
                tasks.retain(|request, _| requests.contains(request));
                for request in requests.into_iter().take(JOBS_MAX) {
                    tasks.entry(request).or_insert_with_key(|request| {
                        let job = job::run(Arc::clone(&environment), request.clone());
                        AbortOnDropHandle::new(tokio::spawn(job))
                    });
                }
            }
            Err(error) => tracing::warn!(%error, "failed to read the running jobs; retrying"),
        }
        tokio::time::sleep(POLL_INTERVAL.max(began.elapsed())).await;
    }
}

fn request(job: Job) -> Option<Request> {
    let JobTask::VerifySink { sink_id, repair } = job.task else { return None };
    Some(Request { index: job.index, org_id: job.org_id?, sink_id, repair })
}
