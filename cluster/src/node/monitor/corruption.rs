//! Takes a node with corrupt data out of service.

use tokio_util::sync::CancellationToken;

use crate::alarm_kinds::AlarmKind;
use crate::blocking::blocking;
use crate::node::core::SharedCore;
use crate::node::transfer::stop_leading;

/// Takes the node out of service when a reader encounters corruption.
pub(crate) async fn run(core: &SharedCore, shutdown: CancellationToken) {
    let mut corruption = core.store.corruption();
    let detected = tokio::select! {
        () = shutdown.cancelled() => return,
        detected = corruption.wait_for(Option::is_some) => detected.ok().and_then(|detected| detected.clone()),
    };
    if let Some(what) = detected {
        take_out_of_service(core, what).await;
    }
}

/// Permanently takes this node out of service: it serves no reads, accepts no proposals, and neither votes nor
/// leads. Its data directory is marked so that it is never opened again.
pub(super) async fn take_out_of_service(core: &SharedCore, what: String) {
    if core.health.has(AlarmKind::Damaged) {
        return;
    }
    // Stop serving first, because marking the directory blocks on the disk.
    core.health.raise(AlarmKind::Damaged, core.store.diagnose_corruption(&what));
    core.update_election_eligibility();
    tokio::spawn(stop_leading(core.clone()));
    // The marker has no advice, because the next startup can examine the directory and give better advice.
    let store = core.store.clone();
    let marked = blocking(move || store.take_out_of_service(&what)).await;
    if let Ok(Err(error)) = marked {
        tracing::error!(%error, "could not mark the data directory as out of service");
    }
}
