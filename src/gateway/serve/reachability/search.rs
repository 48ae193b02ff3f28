//! Collects the evidence that the rule needs, with as few probes as possible. Reads no clock and does no I/O of its own.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use peat_gateway_state::ids::NodeId;
use serde::{Deserialize, Serialize};

use super::rule::{Comparison, Evidence, Reason, Target, Verdict, deficit, judge};

/// Number of consecutive rounds in which a follower must do better on the same target. Links lose packets.
pub(super) const ROUNDS: u32 = 3;
/// Maximum number of ticks between rounds that lead to no transfer.
const PAUSE_TICKS_MAX: u32 = 15;
/// Maximum number of failing targets per round. Further ones take turns.
const SUSPECTS_MAX: usize = 16;
/// Maximum number of targets per query. Further ones need further queries.
pub(super) const BATCH_TARGETS_MAX: usize = 64;
/// How often the duties are read again before a transfer. If there are new ones every time, the round fails.
const SURVEYS_MAX: usize = 4;

/// A target, and how the leader fares with it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Duty {
    pub target: Target,
    pub status: Status,
}

/// What the leader knows about a target without a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    /// It doesn't work.
    Failing,
    /// This leader hasn't needed it yet.
    Idle,
    /// See [`Evidence::Serving`].
    Serving,
}

/// A follower's response to a query.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Report {
    /// One entry per target.
    pub evidence: Vec<Evidence>,
    /// Whether it has recently given up leadership because of a probe, so that no probe may bring it back.
    pub has_yielded: bool,
}

/// The cluster, as its leader sees it.
pub(super) trait Cluster {
    /// Returns the other members.
    fn followers(&self) -> Vec<NodeId>;
    /// Returns all of the leader's duties, with the most recent failures first.
    async fn duties(&self) -> Option<Vec<Duty>>;
    /// Runs on the leader the same checks that followers run. With different ones, a failure that all nodes share could
    /// look like each leader's own.
    async fn examine_leader(&self, targets: &[Target]) -> Option<Vec<Evidence>>;
    /// Returns `None` if the follower doesn't respond, or shouldn't lead.
    async fn examine_follower(&self, node: NodeId, targets: &[Target]) -> Option<Report>;
}

/// The decision to transfer leadership.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Transfer {
    pub to: NodeId,
    pub reason: Reason,
    pub target: Target,
}

/// One leader's search for a better node.
pub(super) struct Search {
    /// The weakest reason that counts against this leader.
    reason_min: Reason,
    failing: BTreeSet<Target>,
    /// In how many consecutive rounds a follower did better on a target.
    streaks: BTreeMap<(NodeId, Target), u32>,
    /// The target that last ruled a follower out. It is examined first, which spares the mesh all other probes.
    blockers: BTreeMap<NodeId, Duty>,
    /// The position of the next round's first suspect among the failing targets.
    offset: usize,
    pause_ticks: u32,
    remaining_ticks: u32,
}

/// The evidence about one follower in one round.
struct Candidate {
    node: NodeId,
    reason_min: Reason,
    examined: BTreeSet<Duty>,
    comparisons: BTreeMap<Target, Comparison>,
}

/// The leader's evidence in one round.
type OwnEvidence = BTreeMap<Duty, Evidence>;

impl Search {
    /// Starts a search. If an operator has chosen this leader, probes are no reason to move.
    pub(super) fn new(is_chosen: bool) -> Self {
        Self {
            reason_min: if is_chosen { Reason::LocalFailure } else { Reason::Probe },
            failing: BTreeSet::new(),
            streaks: BTreeMap::new(),
            blockers: BTreeMap::new(),
            offset: 0,
            pause_ticks: 1,
            remaining_ticks: 0,
        }
    }

    /// Looks at the duties, and runs a round if one is due. Sends nothing while nothing fails.
    pub(super) async fn tick(&mut self, cluster: &impl Cluster) -> Option<Transfer> {
        if cluster.followers().is_empty() {
            return None;
        }
        let duties = cluster.duties().await?;
        let suspects = self.select_suspects(&duties);
        if self.remaining_ticks > 0 {
            self.remaining_ticks -= 1;
            return None;
        }
        let transfer = self.run_round(cluster, &suspects).await;
        if self.streaks.values().all(|streak| *streak >= ROUNDS) {
            self.pause_ticks = PAUSE_TICKS_MAX.min(self.pause_ticks * 2);
            self.remaining_ticks = self.pause_ticks - 1;
            self.offset += SUSPECTS_MAX;
        }
        transfer
    }

    /// Returns the failing duties whose turn it is, and ends the pause if a round could have a new result.
    fn select_suspects(&mut self, duties: &[Duty]) -> Vec<Duty> {
        let mut failing: Vec<Duty> = duties
            .iter()
            .filter(|duty| duty.status == Status::Failing)
            // Only a probe can tell anything about devices.
            .filter(|duty| self.reason_min == Reason::Probe || !duty.target.is_in_mesh())
            .cloned()
            .collect();
        let has_new_failure = failing.iter().any(|duty| !self.failing.contains(&duty.target));
        let blocker_count = self.blockers.len();
        self.blockers.retain(|_, blocker| duties.contains(blocker));
        if has_new_failure || self.blockers.len() < blocker_count {
            self.pause_ticks = 1;
            self.remaining_ticks = 0;
            self.offset = 0;
        }
        self.failing = failing.iter().map(|duty| duty.target.clone()).collect();
        self.streaks.retain(|(_, target), _| self.failing.contains(target));
        if self.offset >= failing.len() {
            self.offset = 0;
        }
        failing.drain(self.offset..).take(SUSPECTS_MAX).collect()
    }

    async fn run_round(&mut self, cluster: &impl Cluster, suspects: &[Duty]) -> Option<Transfer> {
        let previous_streaks = std::mem::take(&mut self.streaks);
        let mut own = OwnEvidence::new();
        examine_leader(cluster, suspects, &mut own).await?;
        let deficits: Vec<Duty> = own
            .iter()
            .filter(|(_, evidence)| deficit(**evidence) >= Some(self.reason_min))
            .map(|(duty, _)| duty.clone())
            .collect();
        if deficits.is_empty() {
            return None;
        }
        let blockers: Vec<Duty> = self.blockers.values().cloned().collect();
        examine_leader(cluster, &blockers, &mut own).await?;
        let followers = cluster.followers();
        let screenings = followers.iter().map(|node| self.screen(cluster, *node, &deficits, &own));
        let mut candidates: Vec<_> = join_all(screenings).await.into_iter().flatten().collect();
        for candidate in &candidates {
            for target in candidate.verdict().gains.into_keys() {
                let key = (candidate.node, target);
                let streak =
                    previous_streaks.get(&key).map_or(1, |streak| streak.saturating_add(1));
                self.streaks.insert(key, streak);
            }
        }
        candidates.retain(|candidate| self.is_confirmed(candidate.node));
        // Trying the best one first avoids a second transfer.
        candidates.sort_by_cached_key(|candidate| Reverse(candidate.verdict().gains.len()));
        for mut candidate in candidates {
            let Some(verdict) = candidate.complete(cluster, &mut own).await else { continue };
            self.record_blocker(&candidate, &verdict);
            if let Some((reason, target)) = verdict.reason_to_move() {
                return Some(Transfer { to: candidate.node, reason, target: target.clone() });
            }
        }
        None
    }

    /// Compares a follower with the leader on the leader's deficits, and on what last ruled the follower out.
    async fn screen(
        &self,
        cluster: &impl Cluster,
        node: NodeId,
        deficits: &[Duty],
        own: &OwnEvidence,
    ) -> Option<Candidate> {
        let mut candidate = Candidate {
            node,
            reason_min: self.reason_min,
            examined: BTreeSet::new(),
            comparisons: BTreeMap::new(),
        };
        let blocker = self.blockers.get(&node).filter(|blocker| !deficits.contains(blocker));
        let duties: Vec<Duty> = deficits.iter().chain(blocker).cloned().collect();
        candidate.examine(cluster, &duties, own).await?;
        Some(candidate)
    }

    fn is_confirmed(&self, node: NodeId) -> bool {
        self.streaks.iter().any(|((follower, _), streak)| *follower == node && *streak >= ROUNDS)
    }

    fn record_blocker(&mut self, candidate: &Candidate, verdict: &Verdict) {
        let node = candidate.node;
        let is_lost = |duty: &&Duty| verdict.loss.as_ref() == Some(&duty.target);
        let Some(blocker) = candidate.examined.iter().find(is_lost) else {
            self.blockers.remove(&node);
            return;
        };
        let is_new = self.blockers.insert(node, blocker.clone()).as_ref() != Some(blocker);
        if let Some(gain) = verdict.gains.keys().next().filter(|_| is_new) {
            let loss = &blocker.target;
            tracing::warn!(
                %node, %gain, %loss,
                "keeping leadership: another node could remedy a failure, but there is no evidence that it can serve \
                 everything that this one does; repair the failure, or run `peat-gateway cluster transfer --to NODE`"
            );
        }
    }
}

impl Candidate {
    fn verdict(&self) -> Verdict {
        judge(&self.comparisons, self.reason_min)
    }

    /// Adds the comparisons for duties that the leader has evidence for.
    async fn examine(
        &mut self,
        cluster: &impl Cluster,
        duties: &[Duty],
        own: &OwnEvidence,
    ) -> Option<()> {
        let targets: Vec<Target> = duties.iter().map(|duty| duty.target.clone()).collect();
        let report = cluster.examine_follower(self.node, &targets).await?;
        if report.evidence.len() != duties.len() {
            return None;
        }
        if report.has_yielded {
            self.reason_min = Reason::LocalFailure;
        }
        for (duty, candidate) in duties.iter().zip(report.evidence) {
            let comparison = Comparison { leader: *own.get(duty)?, candidate };
            self.comparisons.insert(duty.target.clone(), comparison);
            self.examined.insert(duty.clone());
        }
        Some(())
    }

    /// Compares all other duties, including those that arise meanwhile, and stops at the first loss.
    async fn complete(&mut self, cluster: &impl Cluster, own: &mut OwnEvidence) -> Option<Verdict> {
        for _ in 0..SURVEYS_MAX {
            let mut remaining = cluster.duties().await?;
            remaining.retain(|duty| !self.examined.contains(duty));
            if remaining.is_empty() {
                return Some(self.verdict());
            }
            // Devices are probed only if nothing else rules the follower out.
            let (in_mesh, others): (Vec<_>, Vec<_>) =
                remaining.into_iter().partition(|duty| duty.target.is_in_mesh());
            for batch in others.chunks(BATCH_TARGETS_MAX).chain(in_mesh.chunks(BATCH_TARGETS_MAX)) {
                let verdict = self.verdict();
                if verdict.reason_to_move().is_none() {
                    return Some(verdict);
                }
                examine_leader(cluster, batch, own).await?;
                self.examine(cluster, batch, own).await?;
            }
        }
        None
    }
}

/// Adds the leader's evidence for these duties. What it serves needs no probe.
async fn examine_leader(
    cluster: &impl Cluster,
    duties: &[Duty],
    own: &mut OwnEvidence,
) -> Option<()> {
    let mut unknown = Vec::new();
    for duty in duties {
        if duty.status == Status::Serving {
            own.insert(duty.clone(), Evidence::Serving);
        } else if !own.contains_key(duty) {
            unknown.push(duty.clone());
        }
    }
    if !unknown.is_empty() {
        let targets: Vec<Target> = unknown.iter().map(|duty| duty.target.clone()).collect();
        let evidence = cluster.examine_leader(&targets).await?;
        own.extend(unknown.into_iter().zip(evidence));
    }
    Some(())
}
