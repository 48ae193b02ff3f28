//! The observer: turns messages from devices into journal events, and acknowledges only committed changes.
//!
//! ```text
//!  active formations ──► organization ──┬─► pipeline ──► journal (one ordered stream per organization)
//!                                       ├─► compaction
//!                                       └─► formation ──► endpoint, dialing ──► connection per link
//!                                              │
//!                             frame ─► messages ─► observation ─┬─► events, in order ──► pipeline
//!                                                               ├─► reply, held until committed ──► link
//!                                                               └─► device: what is outstanding ──► requests
//! ```
//!
//! Only the leader observes, fenced by its epoch. The observer never relays changes, tombstones or snapshots,
//! and never requests a document that the device hasn't mentioned. Its only writes to a mesh are the gateway's
//! certificate and revocations. Replies are built from the committed state (ADR 0003), so the next leader
//! resumes where this one stopped.

mod advice;
mod device;
mod document;
mod document_message;
mod formation;
mod gaps;
mod journal;
mod link;
mod memory;
mod metrics;
mod moment;
mod node_state;
mod observation;
mod observer;
mod organization;
mod reply;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use peat_gateway_cluster::Changes;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query;
use peat_gateway_state::record::Formation;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use formation::Admission;
use journal::leader::{LeaderJournal, settings_counter};
use journal::proposer::Proposer;
use journal::retention;
use node_state::NodeState;
use organization::Organization;
use peat_gateway_leader::LeaderWork;

pub use formation::preflight::{FormationCheckError, check_formation, listen_address};
pub use gaps::Gaps;
pub use link::peer_errors::PeerErrors;
pub use link::peers::{ConnectedPeer, Peers};
pub use link::ports::Ports;
pub use memory::MemoryBudget;
pub use metrics::Metrics;
pub use observer::Observer;

/// Timeout for closing connections at shutdown. Tasks that are still running are then aborted.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay before retrying a failed read of the active formations.
const REREAD_DELAY: Duration = Duration::from_millis(500);

/// Observes every active formation, and applies history retention, until `work.shutdown` is canceled and all
/// connections have closed.
///
/// A formation that fails to open (its genesis can't be decrypted, or no UDP port is free) is retried without
/// blocking the others. Formations that exceed the open file limit are held back. Returns within two seconds
/// after shutdown.
pub async fn run(work: LeaderWork, observer: Observer) {
    let observer = NodeState::from(observer);
    let journal = LeaderJournal { work: work.clone() };
    let retention = retention::run(journal, observer.metrics.clone(), work.handle.changes());
    tokio::select! {
        () = observe(&work, &observer) => {}
        // Retention never returns. Dropping it is safe, because each of its commands is atomic.
        Some(()) = work.shutdown.run_until_cancelled(retention) => {}
    }
}

async fn observe(work: &LeaderWork, observer: &NodeState) {
    let mut changes = work.handle.changes();
    let mut organizations: BTreeMap<OrgId, Observed> = BTreeMap::new();
    let mut tasks = JoinSet::new();
    let mut admission = Admission::new(observer);
    let mut seen = None;
    let mut policy = observer.formations.outbound_policy();
    loop {
        let current = *changes.borrow_and_update();
        let newest = current.formations;
        let settings = settings_counter(&current);
        observer.settings.send_if_modified(|known| std::mem::replace(known, settings) != settings);
        let previous_policy = std::mem::replace(&mut policy, observer.formations.outbound_policy());
        if policy != previous_policy {
            // Each organization restarts the formations that the change affects.
            organizations.values().for_each(|observed| observed.formations.send_modify(|_| {}));
        }
        let mut reread = false;
        if seen != Some(newest) {
            match query::active_formations(&work.handle.local_view()) {
                Ok(formations) => {
                    let formations = admission.admit(formations);
                    reconcile(&mut organizations, &mut tasks, formations, work, observer);
                    seen = Some(newest);
                }
                Err(error) => {
                    tracing::error!(%error, "failed to read active formations; retrying");
                    reread = true;
                }
            }
        }
        // Every write advances some counter, but few of them matter here.
        let is_relevant =
            |now: &Changes| settings_counter(now) != settings || now.settings != current.settings;
        tokio::select! {
            () = work.shutdown.cancelled() => break,
            changed = changes.wait_for(is_relevant) => if changed.is_err() { break },
            () = tokio::time::sleep(REREAD_DELAY), if reread => {}
            Some(_) = tasks.join_next() => {}
        }
    }
    for observed in organizations.values() {
        observed.close.cancel();
    }
    let closed = timeout(SHUTDOWN_TIMEOUT, async { while tasks.join_next().await.is_some() {} });
    if closed.await.is_err() {
        tracing::warn!("timed out closing connections to devices; dropping them");
        tasks.abort_all();
    }
}

struct Observed {
    formations: watch::Sender<Vec<Formation>>,
    close: CancellationToken,
}

/// Sends each organization its active formations, and starts and stops organization tasks as needed.
fn reconcile(
    organizations: &mut BTreeMap<OrgId, Observed>,
    tasks: &mut JoinSet<()>,
    formations: Vec<Formation>,
    work: &LeaderWork,
    observer: &NodeState,
) {
    let mut wanted: BTreeMap<OrgId, Vec<Formation>> = BTreeMap::new();
    for formation in formations {
        wanted.entry(formation.org_id.clone()).or_default().push(formation);
    }
    organizations.retain(|org, observed| {
        let kept = wanted.contains_key(org);
        if !kept {
            observed.close.cancel();
        }
        kept
    });
    for (org, formations) in wanted {
        if let Some(observed) = organizations.get(&org) {
            observed.formations.send_if_modified(|known| {
                let changed = *known != formations;
                *known = formations;
                changed
            });
            continue;
        }
        let (sender, receiver) = watch::channel(formations);
        let close = work.shutdown.child_token();
        let organization = Organization {
            proposer: Proposer {
                org: org.clone(),
                journal: LeaderJournal { work: work.clone() },
                metrics: observer.metrics.clone(),
            },
            observer: observer.clone(),
        };
        tasks.spawn(organization.run(receiver, close.clone()));
        organizations.insert(org, Observed { formations: sender, close });
    }
}
