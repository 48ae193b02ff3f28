//! `sink verify`: compares a destination with the gateway.

use peat_gateway_api_types::{DifferenceView, JobState, JobView, VerifySinkBody};
use peat_gateway_client::requests;

use crate::fields::{columns, field};
use crate::output::Column;
use crate::{Context, Exit, Failure, job};

const COLUMNS: &[Column] = columns! { JobView:
    ("JOB", job_id),
    ("STATE", state),
    ("EQUAL", comparison?.equal),
    ("DIFFERENT", comparison?.different),
    ("REPAIRED", comparison?.repaired),
    ("SKIPPED", comparison?.skipped),
    ("MESSAGE", message),
};

const DIFFERENCE_COLUMNS: &[Column] = columns! { DifferenceView:
    ("FORMATION", app_id),
    ("DOCUMENT", document_id),
    ("DIFFERENCE", kind),
};

/// Starts a verification, waits for it and prints the result. Fails unless the destination is correct afterward.
pub(super) async fn run(
    context: &Context,
    org: &str,
    sink: &str,
    repair: bool,
) -> Result<(), Failure> {
    let request = requests::verify_sink(org, sink, &VerifySinkBody { repair });
    let job = job::finished(context, context.client.send(request).await?.into_json()).await?;
    context.print_record(COLUMNS, &job)?;
    context
        .print_details(DIFFERENCE_COLUMNS, field!(JobView: comparison?.differences).items(&job))?;
    let different = field!(JobView: comparison?.different).decode(&job).unwrap_or(0);
    let repaired = field!(JobView: comparison?.repaired).decode(&job).unwrap_or(0);
    let is_cancelled = field!(JobView: state).decode(&job) == Some(JobState::Cancelled);
    if different > repaired && !is_cancelled {
        let remedy = if repair {
            "the repair did not correct them; see `peat-gateway sink status`"
        } else {
            "run the command again with --repair"
        };
        let message =
            format!("documents that differ from the gateway's: {}; {remedy}", different - repaired);
        return Err(Failure::new(Exit::Failed, message));
    }
    job::check_succeeded(&job)
}
