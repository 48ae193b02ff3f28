//! `job`: long-running operations and their progress.

use clap::{Args, Subcommand};
use peat_gateway_api_types::query::JobsQuery;
use peat_gateway_api_types::{JobBody, JobKind, JobState, JobView};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::Value;

use super::fields::{columns, field};
use super::input::one_of;
use super::output::Column;
use super::{Connection, Context, Exit, Failure, wait};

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
    if matches!(arguments.verb, Verb::Show { .. } | Verb::Cancel { .. }) {
        context.check_org(org_id.as_deref()).await?;
    }
    let (request, wait) = match arguments.verb {
        Verb::List => {
            return context
                .list_in_order(requests::list_jobs().query(&JobsQuery { org_id }), COLUMNS)
                .await;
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
    let is_running = |job: &Value| field!(JobView: state).decode(job) == Some(JobState::Running);
    wait::indefinitely(async || {
        if is_running(&job) {
            job = context.client.send(requests::get_job(&id)).await?.into_json();
        }
        Ok(!is_running(&job))
    })
    .await?;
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
