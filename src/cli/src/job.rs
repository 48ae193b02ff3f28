//! `job`: long work and its progress.

use std::time::Duration;

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::json;

use super::output::Column;
use super::{Call, Connection, Exit, Failure, output};

/// Pause between two looks at a job that is waited for.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Looks in a row that may find the cluster unavailable, as during an election; then waiting fails.
const UNAVAILABLE_MAX: u32 = 60;

/// Arguments of `job`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// The organisation; without it, the cluster itself
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List jobs, the newest first
    List,
    /// Verify an audit chain, or have the nodes save a backup
    Start {
        /// What the job does
        #[arg(value_parser = ["verify", "backup"])]
        kind: String,
        /// Wait for the job's end, and fail unless it is done
        #[arg(long)]
        wait: bool,
    },
    /// Show a job
    Show {
        /// The job's id, as `acme.8412`
        job: String,
        /// Wait for the job's end, and fail unless it is done
        #[arg(long)]
        wait: bool,
    },
    /// Cancel a redrive or a verification
    Cancel {
        /// The job's id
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
    ("BEGAN", "/began_at"),
    ("BY", "/began_by"),
    ("MESSAGE", "/message"),
];

/// Runs the verb.
///
/// # Errors
/// The gateway refuses a request or can't be reached; a job that was waited for and is not done.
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
    let id = output::cell_whole(job.get("job_id"));
    while wait && job["state"] == "running" {
        tokio::time::sleep(LOOK_INTERVAL).await;
        match session.client.call(Call::get(&["jobs", &id])).await {
            Err(error) if error.exit() == Exit::Unavailable && unavailable < UNAVAILABLE_MAX => {
                unavailable += 1
            }
            answer => (job, unavailable) = (answer?.body, 0),
        }
    }
    output::write(&session.record(COLUMNS, &job))?;
    if wait && job["state"] != "done" {
        return Err(Failure::new(Exit::Failed, format!("the job {id} ended as {}", job["state"])));
    }
    Ok(())
}
