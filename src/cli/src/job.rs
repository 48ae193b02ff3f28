//! `job`: long-running operations and their progress.

use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::json;

use super::output::Column;
use super::{Call, Connection, Exit, Failure, output};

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
        #[arg(value_parser = ["verify", "backup"])]
        kind: String,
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

const COLUMNS: &[Column] = &[
    ("JOB", "/job_id"),
    ("KIND", "/kind"),
    ("STATE", "/state"),
    ("DONE", "/done"),
    ("FAILED", "/failed"),
    ("TOTAL", "/total"),
    ("STARTED", "/began_at"),
    ("STARTED BY", "/began_by"),
    ("MESSAGE", "/message"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable, or an awaited job doesn't succeed.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let (call, wait) = match arguments.verb {
        Verb::List => {
            let jobs =
                session.client.list(Call::get(&["jobs"]).query_if("org_id", arguments.org)).await?;
            return Ok(output::write(&session.rows(COLUMNS, &jobs))?);
        }
        Verb::Start { kind, wait } => (
            Call::new(Method::POST, &["jobs"])
                .body(json!({ "kind": kind, "org_id": arguments.org })),
            wait,
        ),
        Verb::Show { job, wait } => (Call::get(&["jobs", &job]), wait),
        Verb::Cancel { job } => (Call::new(Method::POST, &["jobs", &job, "cancel"]), false),
    };
    let (mut job, mut unavailable) = (session.client.call(call).await?.body, 0);
    let id = output::full_cell(job.get("job_id"));
    while wait && job["state"] == "running" {
        tokio::time::sleep(POLL_INTERVAL).await;
        match session.client.call(Call::get(&["jobs", &id])).await {
            Err(error) if error.exit() == Exit::Unavailable && unavailable < UNAVAILABLE_MAX => {
                unavailable += 1
            }
            answer => (job, unavailable) = (answer?.body, 0),
        }
    }
    output::write(&session.record(COLUMNS, &job))?;
    if wait && job["state"] != "done" {
        return Err(Failure::new(
            Exit::Failed,
            format!("job {id} finished in state {}", job["state"]),
        ));
    }
    Ok(())
}
