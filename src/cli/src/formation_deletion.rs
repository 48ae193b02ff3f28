//! `formation delete`, which offers to delete the formation's documents from the sinks, too.

use peat_gateway_api_types::query::FormationDeletionQuery;
use peat_gateway_client::requests;

use crate::confirm::{self, Confirm};
use crate::dry_run::DryRun;
use crate::{Context, Exit, Failure};

/// Deletes a formation.
///
/// # Errors
/// The operator declined, or the gateway rejects a request or is unreachable.
pub(crate) async fn run(
    context: &Context,
    org: &str,
    app: &str,
    revision: Option<u64>,
    dry_run: &DryRun,
    confirm: &Confirm,
    send_deletions: bool,
) -> Result<(), Failure> {
    let mut request = requests::delete_formation(org, app).if_match(revision);
    if send_deletions {
        request =
            request.query(&FormationDeletionQuery { dry_run: None, send_deletions: Some(true) });
    }
    let documents = match dry_run.delete(context, request, confirm).await {
        Ok(_) if send_deletions => return Ok(()),
        Ok(removed) => removed.map_or(0, |removed| removed.documents),
        Err(failure) if send_deletions && !dry_run.is_set() && failure.exit() == Exit::NotFound => {
            eprintln!(
                "note: there is no formation '{app}'; sending the deletions that it left, if any"
            );
            return context.execute(requests::send_deletions(org, app)).await;
        }
        Err(failure) => return Err(failure),
    };
    // The caller's role may not allow listing the sinks.
    let sinks = async || context.client.call(requests::list_sinks(org)).await;
    if documents == 0 || sinks().await.is_ok_and(|sinks| sinks.is_empty()) {
        return Ok(());
    }
    eprintln!("note: the sinks' destinations still have the formation's documents");
    if confirm.yes || !confirm::offer("Send them a deletion for each one?")? {
        eprintln!(
            "To delete them there, run `peat-gateway formation delete {app} --org {org} --send-deletions`."
        );
        return Ok(());
    }
    context.execute(requests::send_deletions(org, app)).await
}
