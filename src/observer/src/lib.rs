//! The observer: turns what mesh nodes send into journalled events, and answers only what is committed.
//!
//! ```text
//!  active formations ──► organization ──┬─► pipeline ──► journal (one ordered way per organisation)
//!                                       ├─► compaction
//!                                       └─► formation ──► endpoint, dialing ──► connection per link
//!                                              │
//!                             frame ─► sighting ─► observation ─┬─► events, in order ──► pipeline
//!                                                               └─► answer, held until committed ──► link
//! ```
//!
//! Only the leader observes, under its epoch. The observer relays no change, tombstone or snapshot, and asks about no
//! document that a node hasn't mentioned. Its only writes into a mesh are the gateway's certificate and revocations.
//! Answers are built from the committed state (ADR 0003), so the next leader goes on where this one ended.

mod answer;
mod document;
mod formation;
mod gaps;
mod journal;
mod link;
mod metrics;
mod observation;
mod observer;
mod organization;
#[cfg(test)]
#[path = "../../../cluster/tests/it/support/ports.rs"]
mod ports;
mod sighting;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query;
use peat_gateway_state::record::Formation;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use journal::leader::LeaderJournal;
use journal::proposer::Proposer;
use organization::Organization;
use peat_gateway_leader::LeaderWork;

pub use gaps::Gaps;
pub use link::peers::{ConnectedPeer, Peers};
pub use link::ports::Ports;
pub use link::troubles::Troubles;
pub use metrics::Metrics;
pub use observer::Observer;

/// How long closing may take after shutdown; what is left is dropped.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait before the formations are read again after that failed.
const REREAD_DELAY: Duration = Duration::from_millis(500);

/// Observes every active formation until `work.shutdown` is cancelled; returns when all connections closed.
///
/// A formation that can't be observed (its genesis can't be opened, no UDP port is free) is tried again and
/// holds up no other. Returns within two seconds after shutdown.
pub async fn run(work: LeaderWork, observer: Observer) {
    let mut changes = work.handle.changes();
    let mut organizations: BTreeMap<OrgId, Observed> = BTreeMap::new();
    let mut tasks = JoinSet::new();
    let mut seen = None;
    loop {
        let newest = changes.borrow_and_update().formations;
        let mut reread = false;
        if seen != Some(newest) {
            match query::active_formations(&work.handle.local_view()) {
                Ok(formations) => {
                    reconcile(&mut organizations, &mut tasks, formations, &work, &observer);
                    seen = Some(newest);
                }
                Err(error) => {
                    tracing::error!(%error, "could not read which formations to observe; trying on");
                    reread = true;
                }
            }
        }
        tokio::select! {
            () = work.shutdown.cancelled() => break,
            // Every write moves some counter, but only a change of formations needs a new read.
            changed = changes.wait_for(|now| now.formations != newest) => if changed.is_err() { break },
            () = tokio::time::sleep(REREAD_DELAY), if reread => {}
            Some(_) = tasks.join_next() => {}
        }
    }
    for observed in organizations.values() {
        observed.close.cancel();
    }
    let closed = timeout(SHUTDOWN_TIMEOUT, async { while tasks.join_next().await.is_some() {} });
    if closed.await.is_err() {
        tracing::warn!("closing the connections to mesh nodes took too long; dropping them");
        tasks.abort_all();
    }
}

struct Observed {
    formations: watch::Sender<Vec<Formation>>,
    close: CancellationToken,
}

/// Tells each organisation its active formations; begins and ends organisations.
fn reconcile(
    organizations: &mut BTreeMap<OrgId, Observed>,
    tasks: &mut JoinSet<()>,
    formations: Vec<Formation>,
    work: &LeaderWork,
    observer: &Observer,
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
