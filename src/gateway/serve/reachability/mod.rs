//! Transfers leadership to a node that can serve everything that this leader does, and more (ADR 0071).
//!
//! ```text
//!  duties: a sink or formation fails ──► examiner: the leader's own checks fail too
//!      ──► search: a follower's checks pass, three times in a row
//!      ──► rule: the follower is no worse on any sink, formation or connected device ──► transfer, with an audit entry
//! ```
//!
//! `choice` tells whether an operator has chosen this leader.

mod choice;
mod duties;
mod examiner;
mod probe;
mod rule;
mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_cluster::MembershipCommand;
use peat_gateway_observer::{Gaps, Peers};
use peat_gateway_state::ids::NodeId;
use tokio::time::sleep;

use duties::Survey;
pub(super) use examiner::Examiner;
use probe::PROBE_TIMEOUT;
use rule::{Evidence, Reason, Target};
use search::{Cluster, Duty, Report, Search, Status, Transfer};

/// Interval between looks at the sinks and formations, and the shortest pause between rounds.
const TICK: Duration = Duration::from_secs(2);
/// Timeout for a follower's report, which takes a local check and a probe.
const REPORT_TIMEOUT: Duration = PROBE_TIMEOUT.saturating_mul(3);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs for as long as it is polled, which must be only while this node is the leader.
pub(super) async fn run(examiner: Examiner, peers: Peers, gaps: Gaps) {
    let survey = Arc::new(Mutex::new(Survey::new(peers, gaps)));
    let leader = Leader { examiner, survey, open: Mutex::default() };
    // The first survey notes what the previous leader served.
    leader.duties().await;
    let mut search = Search::new(leader.is_chosen().await);
    loop {
        sleep(TICK).await;
        if let Some(transfer) = search.tick(&leader).await
            && leader.transfer(transfer).await
        {
            return;
        }
    }
}

/// Responds to a leader's query; `None` if the text is another query.
pub(super) async fn respond(examiner: &Examiner, query: &str) -> Option<String> {
    let query = serde_json::from_str(query).ok()?;
    serde_json::to_string(&examiner.report(query).await).ok()
}

/// This node, while it leads.
struct Leader {
    examiner: Examiner,
    survey: Arc<Mutex<Survey>>,
    /// The endpoints that were open at the last survey.
    open: Mutex<BTreeSet<Target>>,
}

impl Leader {
    async fn is_chosen(&self) -> bool {
        if self.followers().is_empty() {
            return false;
        }
        loop {
            match self.examiner.read(choice::is_leader_chosen).await {
                Some(is_chosen) => return is_chosen,
                None => sleep(TICK).await,
            }
        }
    }

    /// Returns whether another node has taken over.
    async fn transfer(&self, transfer: Transfer) -> bool {
        let Transfer { to: node, reason, target: gain } = transfer;
        match reason {
            Reason::LocalFailure => {
                tracing::warn!(%node, %gain, "this leader has a local failure that another node doesn't have; transferring leadership");
            }
            Reason::Probe => {
                tracing::warn!(%node, %gain, "another node reaches devices or sinks that this leader doesn't; transferring leadership");
                // This task is canceled as soon as the transfer succeeds.
                self.examiner.record_yield();
            }
        }
        let handle = &self.examiner.handle;
        let command = MembershipCommand::Transfer { to: Some(node) };
        let transferred =
            handle.change_members(command, handle.own_actor(), None, TRANSFER_TIMEOUT).await;
        transferred
            .inspect_err(|error| tracing::warn!(%node, %error, "could not transfer leadership"))
            .is_ok()
    }
}

impl Cluster for Leader {
    fn followers(&self) -> Vec<NodeId> {
        let handle = &self.examiner.handle;
        let members = handle.peer_addresses().into_iter().map(|(node, _)| node);
        members.filter(|node| *node != handle.node_id()).collect()
    }

    async fn duties(&self) -> Option<Vec<Duty>> {
        let survey = self.survey.clone();
        let duties = self.examiner.read(move |view| {
            survey.lock().unwrap_or_else(PoisonError::into_inner).duties(view, Instant::now())
        });
        let duties = duties.await?;
        let open = duties.iter().filter(|duty| {
            duty.status == Status::Serving && matches!(duty.target, Target::Endpoint { .. })
        });
        let open = open.map(|duty| duty.target.clone()).collect();
        *self.open.lock().unwrap_or_else(PoisonError::into_inner) = open;
        Some(duties)
    }

    async fn examine_leader(&self, targets: &[Target]) -> Option<Vec<Evidence>> {
        self.examiner.examine(targets, &[]).await
    }

    async fn examine_follower(&self, node: NodeId, targets: &[Target]) -> Option<Report> {
        let is_open = |target: &Target| {
            self.open.lock().unwrap_or_else(PoisonError::into_inner).contains(target)
        };
        let query = serde_json::to_string(&self.examiner.query(targets, is_open).await?).ok()?;
        let response = self.examiner.handle.query_member(node, &query, REPORT_TIMEOUT).await?;
        serde_json::from_str(&response).ok()?
    }
}
