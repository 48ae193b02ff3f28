//! What the list of problems shows besides a problem's message.

use std::collections::BTreeMap;

use super::diagnosis::Diagnosis;
use super::{Problem, ProblemKind, ProblemRegistry};
use crate::clock::unix_ms;

/// The optional parts of a problem. Its kind's guide supplies what is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// The parts of the message, if it has a remedy.
    pub(super) diagnosis: Option<Diagnosis>,
    /// The headline.
    pub title: Option<String>,
    /// The path of the page in the admin UI that shows it.
    pub page: Option<String>,
    /// When it began, in Unix ms, if the state records that. Otherwise it begins when the node first sees it.
    pub since: Option<u64>,
    /// Whether data is being missed or delayed indefinitely, or the cluster has lost redundancy.
    pub is_critical: bool,
    /// Notifiers aren't told about it before this Unix time in ms, because it usually passes by itself.
    pub quiet_until: u64,
    /// A cause that it may share with other problems of its formation. A critical one then stands for the others.
    pub shared_cause: Option<&'static str>,
    /// Set if this is no longer a problem although nothing was fixed, such as `muted`. It is then only used to say how
    /// the problem with its subject ended. A subject that ends with `/` covers all that start with it.
    pub ending: Option<&'static str>,
    /// The one device that has the problem.
    pub device: Option<ProblemDevice>,
}

/// What a notifier's selector knows about a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProblemDevice {
    /// Its node ID, or else its endpoint ID.
    pub name: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
}

/// The [`Details::shared_cause`] of problems that follow from devices without a valid certificate.
pub const INVALID_CERTIFICATES: &str = "invalid_certificates";

impl ProblemRegistry {
    /// Returns when a problem began, in Unix ms. `org` is given for what was reported with the organizations' problems.
    pub fn since(&self, org: Option<&str>, problem: &Problem) -> u64 {
        problem.details.since.unwrap_or_else(|| {
            let identity = (org.unwrap_or_default().to_owned(), problem.subject.clone());
            let entries = self.lock();
            let seen = entries.first_seen.get(&(problem.kind.name, org.is_some()));
            seen.and_then(|seen| seen.get(&identity).copied()).unwrap_or_else(unix_ms)
        })
    }

    /// Returns the problem of each member that doesn't respond, by name, given its message. Remembers when each began.
    pub fn nodes_down(&self, messages: Vec<(String, String)>) -> BTreeMap<String, Problem> {
        let problem = |(node, message)| (node, Problem::new(ProblemKind::NODE_DOWN, message));
        let mut down: BTreeMap<String, Problem> = messages.into_iter().map(problem).collect();
        let by_node = down.iter().map(|(node, problem)| (node.as_str(), problem));
        self.lock().note(ProblemKind::NODE_DOWN, true, by_node);
        for (node, problem) in &mut down {
            problem.details.since = Some(self.since(Some(node), problem));
        }
        down
    }
}
