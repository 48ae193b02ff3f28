//! The rule for automatic transfers: leadership moves only if that loses nothing and gains something.
//!
//! Every transfer raises the leader's evidence for one target and lowers it for none. While the faults stay the same, no
//! sequence of transfers can therefore return to a node, and a failure that all nodes share causes none (INV-17).

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// Something that a leader must serve. Each node takes the addresses from its own state.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Target {
    /// An enabled sink.
    Sink { org: String, id: String },
    /// A formation's UDP port, and whatever else a node needs to open the formation.
    Endpoint { org: String, app: String },
    /// Any of the most recent devices of a formation that has no connection.
    Fleet { org: String, app: String },
    /// One device that is connected, or expected to reconnect.
    Device { org: String, app: String, id: String },
}

impl Target {
    /// Whether examining it sends packets to a mesh.
    pub(super) fn is_in_mesh(&self) -> bool {
        matches!(self, Self::Fleet { .. } | Self::Device { .. })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sink { org, id } => write!(formatter, "sink {org}/{id}"),
            Self::Endpoint { org, app } => write!(formatter, "formation {org}/{app}"),
            Self::Fleet { org, app } => write!(formatter, "the devices of {org}/{app}"),
            Self::Device { org, app, id } => write!(formatter, "device {id} of {org}/{app}"),
        }
    }
}

/// What is known about whether a node can serve a target, from the worst to the best.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Evidence {
    /// The node's own machine or configuration prevents it, whatever the network does.
    LocalFailure,
    /// The local checks pass, but no probe got a response. The target may be down, cut off or behind NAT.
    NoResponse,
    /// The local checks pass, and so does a probe if there is anything to probe.
    Passed,
    /// The node has a connection to it, has delivered to it, or has opened it. Only a leader can have this.
    Serving,
}

/// What a transfer would remedy, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// Only the candidate's probe got a response.
    Probe,
    /// The leader has a local failure that the candidate doesn't have.
    LocalFailure,
}

/// Both nodes' evidence for one target.
#[derive(Clone, Copy, Debug)]
pub(super) struct Comparison {
    pub leader: Evidence,
    pub candidate: Evidence,
}

/// What a transfer to one candidate would change.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Verdict {
    /// The targets that are a reason to move.
    pub gains: BTreeMap<Target, Reason>,
    /// A target that forbids the move.
    pub loss: Option<Target>,
}

impl Verdict {
    /// Returns the strongest reason to move and its target, or `None` if leadership must stay.
    pub(super) fn reason_to_move(&self) -> Option<(Reason, &Target)> {
        let strongest = self.gains.iter().map(|(target, reason)| (*reason, target)).max();
        strongest.filter(|_| self.loss.is_none())
    }
}

/// Returns what a leader with this evidence could gain from a transfer.
pub(super) fn deficit(leader: Evidence) -> Option<Reason> {
    match leader {
        Evidence::LocalFailure => Some(Reason::LocalFailure),
        Evidence::NoResponse => Some(Reason::Probe),
        Evidence::Passed | Evidence::Serving => None,
    }
}

/// Compares a candidate with the leader. Reasons weaker than `reason_min` don't count.
pub(super) fn judge(comparisons: &BTreeMap<Target, Comparison>, reason_min: Reason) -> Verdict {
    let mut verdict = Verdict::default();
    for (target, Comparison { leader, candidate }) in comparisons {
        // A follower serves nothing, so passing every check is the most that it can show.
        if *candidate < Evidence::Passed.min(*leader) {
            verdict.loss.get_or_insert_with(|| target.clone());
        }
        let reason = deficit(*leader).filter(|reason| candidate > leader && *reason >= reason_min);
        verdict.gains.extend(reason.map(|reason| (target.clone(), reason)));
    }
    verdict
}
