//! `job`: long-running operations and their progress.

use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_api_types::query::JobsQuery;
use peat_gateway_api_types::{JobBody, JobKind, JobState, JobView};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::Value;

use super::fields::{columns, field};
use super::input::one_of;
use super::output::Column;
use super::{Connection, Context, Exit, Failure, exit_of};

/// Polling interval while waiting for a job.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of consecutive polls that may find the cluster unavailable, for example during an election.
const UNAVAILABLE_MAX: u32 = 60;

/// Arguments of `job`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization; defaults to the cluster itself
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List jobs, newest first
    List,
    /// Start an audit chain verification or a backup
    Start {
        /// Kind of job
        #[arg(value_parser = one_of([("verify", JobKind::Verify), ("backup", JobKind::Backup)]))]
        kind: JobKind,
        /// Wait for the job to finish, and fail unless it succeeds
        #[arg(long)]
        wait: bool,
    },
    /// Show a job
    Show {
        /// Job ID, such as `acme.8412`
        job: String,
        /// Wait for the job to finish, and fail unless it succeeds
        #[arg(long)]
        wait: bool,
    },
    /// Cancel a redrive or a verification
    Cancel {
        /// Job ID
        job: String,
    },
}

const COLUMNS: &[Column] = columns! { JobView:
    ("JOB", job_id),
    ("KIND", kind),
    ("STATE", state),
    ("DONE", done),
    ("FAILED", failed),
    ("TOTAL", total),
    ("STARTED", began_at),
    ("STARTED BY", began_by),
    ("MESSAGE", message),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable, or an awaited job doesn't succeed.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org_id = context.optional_org(arguments.org).await?;
    let (request, wait) = match arguments.verb {
        Verb::List => {
            return context.list(requests::list_jobs().query(&JobsQuery { org_id }), COLUMNS).await;
        }
        Verb::Start { kind, wait } => (requests::start_job(&JobBody { kind, org_id }), wait),
        Verb::Show { job, wait } => (requests::get_job(job), wait),
        Verb::Cancel { job } => (requests::cancel_job(job), false),
    };
    let job = context.client.send(request).await?.into_json();
    if !wait {
        return context.print_record(COLUMNS, &job);
    }
    let job = finished(&context, job).await?;
    context.print_record(COLUMNS, &job)?;
    check_succeeded(&job)
}

/// Polls a job until it has finished, and returns it.
pub(crate) async fn finished(context: &Context, mut job: Value) -> Result<Value, Failure> {
    let id = field!(JobView: job_id).text(&job);
    let mut unavailable = 0;
    while field!(JobView: state).decode(&job) == Some(JobState::Running) {
        tokio::time::sleep(POLL_INTERVAL).await;
        match context.client.send(requests::get_job(&id)).await {
            Err(error) if exit_of(&error) == Exit::Unavailable && unavailable < UNAVAILABLE_MAX => {
                unavailable += 1
            }
            response => {
                job = response?.into_json();
                unavailable = 0;
            }
        }
    }
    Ok(job)
}

/// Fails unless a finished job succeeded.
pub(crate) fn check_succeeded(job: &Value) -> Result<(), Failure> {
    let id = field!(JobView: job_id).text(job);
    let state = field!(JobView: state);
    if state.decode(job) == Some(JobState::Done) {
        return Ok(());
    }
    Err(Failure::new(Exit::Failed, format!("job {id} finished in state {}", state.text(job))))
}
