//! Takes a node with corrupt data out of service.

use tokio_util::sync::CancellationToken;

use crate::blocking::blocking;
use crate::health::AlarmCode;
use crate::node::core::SharedCore;
use crate::node::transfer::stop_leading;

/// Takes the node out of service when a reader encounters corruption.
pub(crate) async fn run(core: &SharedCore, shutdown: CancellationToken) {
    let mut damage = core.store.damage();
    let met = tokio::select! {
        () = shutdown.cancelled() => return,
        met = damage.wait_for(Option::is_some) => met.ok().and_then(|met| met.clone()),
    };
    if let Some(what) = met {
        take_out_of_service(core, what).await;
    }
}

/// Permanently takes this node out of service: it serves no reads, accepts no proposals, and neither votes nor
/// leads. Its data directory is marked so that it is never opened again.
pub(super) async fn take_out_of_service(core: &SharedCore, what: String) {
    if core.health.has(AlarmCode::Damaged) {
        return;
    }
    let what = core.store.with_repair(&what);
    // Stop serving first, because marking the directory blocks on the disk.
    core.health.raise(AlarmCode::Damaged, what.clone());
    core.mind_campaigns();
    tokio::spawn(stop_leading(core.clone()));
    let store = core.store.clone();
    let marked = blocking(move || store.take_out_of_service(&what)).await;
    if let Ok(Err(error)) = marked {
        tracing::error!(%error, "could not mark the data directory as out of service");
    }
}
