//! The registry of everything on a node that needs an operator.
//!
//! ```text
//!   tasks that detect a problem ─────────report──►┌──────────┐
//!   alarms, key providers, admin token ◄──query───│ registry │──► /health, /readyz, /cluster/health
//!   problems of organizations ───────────report──►│          │──► /problems, notifiers
//!                                                 └──────────┘
//! ```
//!
//! A component that already tracks its own failures registers a source, so that there is no copy to go stale.

mod details;
mod diagnosis;
mod kind;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use details::{Details, INVALID_CERTIFICATES, ProblemDevice};
pub use diagnosis::Diagnosis;
pub use kind::{Concern, Guide, ProblemKind, Scope};

use crate::clock::unix_ms;

/// A current problem. Its kind and subject identify it for as long as it lasts, while its message may change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// The problem's name and scope.
    pub kind: ProblemKind,
    /// Distinguishes problems of the same kind. Empty if the kind has at most one.
    pub subject: String,
    /// What is wrong and what to do. `/health` shows it without authentication.
    pub message: String,
    /// What the list of problems shows besides.
    pub details: Details,
}

impl Problem {
    /// Creates a problem without a subject. The list of problems shows the message as its cause.
    pub fn new(kind: ProblemKind, message: String) -> Self {
        Self { kind, subject: String::new(), message, details: Details::default() }
    }

    /// Sets the subject.
    #[must_use]
    pub fn about(self, subject: String) -> Self {
        Self { subject, ..self }
    }
}

/// Formats the problem as an entry of `problems` in `/health`.
impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            // The text is the same as in the key status, which has no prefix.
            ProblemKind::KEY_PROVIDER => formatter.write_str(&self.message),
            kind => write!(formatter, "{}: {}", kind.name, self.message),
        }
    }
}

/// A problem of one organization. Its message may name the organization's resources, so `/health` never shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TenantProblem {
    /// The organization's ID; empty for a problem of the platform that `/health` doesn't show.
    pub org: String,
    /// The formation's ID, if the problem is a formation's.
    pub app: Option<String>,
    /// The problem. Its subject is unique in the organization.
    pub problem: Problem,
}

impl Problem {
    /// Attributes the problem to an organization, or to one of its formations.
    pub fn of_tenant(self, org: &str, app: Option<&str>) -> TenantProblem {
        TenantProblem { org: org.to_owned(), app: app.map(str::to_owned), problem: self }
    }
}

type Source = Arc<dyn Fn() -> Vec<Problem> + Send + Sync>;

/// When this node first saw each current problem of a kind, in Unix ms, by organization and subject.
type FirstSeen = BTreeMap<(String, String), u64>;

#[derive(Default)]
struct Entries {
    reported: BTreeMap<&'static str, Problem>,
    sources: Vec<(ProblemKind, Source)>,
    of_tenants: BTreeMap<&'static str, Arc<[TenantProblem]>>,
    /// By kind, and by whether the problems were reported with the organizations'.
    first_seen: BTreeMap<(&'static str, bool), FirstSeen>,
}

impl Entries {
    /// Records which problems of a kind exist, by organization and subject.
    fn note<'p>(
        &mut self,
        kind: ProblemKind,
        of_tenants: bool,
        all: impl Iterator<Item = (&'p str, &'p Problem)>,
    ) {
        let before = self.first_seen.remove(&(kind.name, of_tenants)).unwrap_or_default();
        let seen = all.map(|(org, problem)| {
            let identity = (org.to_owned(), problem.subject.clone());
            let at = before.get(&identity).copied().unwrap_or_else(unix_ms);
            (identity, at)
        });
        self.first_seen.insert((kind.name, of_tenants), seen.collect());
    }
}

/// A node's current problems. Clones share them.
#[derive(Clone, Default)]
pub struct ProblemRegistry(Arc<Mutex<Entries>>);

impl ProblemRegistry {
    /// Raises or updates the problem of this kind, or resolves it for `None`. Returns `false` if nothing changed.
    pub fn report(&self, kind: ProblemKind, message: Option<String>) -> bool {
        self.diagnose(kind, message.map(Diagnosis::of_cause))
    }

    /// Like [`ProblemRegistry::report`], for a problem that has its own remedy.
    pub fn diagnose(&self, kind: ProblemKind, diagnosis: Option<Diagnosis>) -> bool {
        let mut entries = self.lock();
        let problem = diagnosis.map(|diagnosis| Problem::diagnosed(kind, diagnosis));
        entries.note(kind, false, problem.iter().map(|problem| ("", problem)));
        let reported = &mut entries.reported;
        match problem {
            Some(problem) => reported.insert(kind.name, problem.clone()) != Some(problem),
            None => reported.remove(kind.name).is_some(),
        }
    }

    /// Replaces all organizations' problems of this kind.
    pub fn report_of_tenants(&self, kind: ProblemKind, problems: Vec<TenantProblem>) {
        let mut entries = self.lock();
        let open = problems.iter().filter(|one| one.problem.details.ending.is_none());
        entries.note(kind, true, open.map(|one| (one.org.as_str(), &one.problem)));
        entries.of_tenants.insert(kind.name, problems.into());
    }

    /// Returns the problems of the selected organizations, ordered by kind.
    pub fn of_tenants(&self, is_selected: impl Fn(&TenantProblem) -> bool) -> Vec<TenantProblem> {
        let kinds: Vec<_> = self.lock().of_tenants.values().cloned().collect();
        let all = kinds.iter().flat_map(|all| all.iter());
        all.filter(|one| is_selected(one)).cloned().collect()
    }

    /// Sets the function that returns the problems of this kind. It is called on request threads, so it must be fast.
    pub fn set_source(
        &self,
        kind: ProblemKind,
        source: impl Fn() -> Vec<Problem> + Send + Sync + 'static,
    ) {
        let sources = &mut self.lock().sources;
        sources.retain(|(other, _)| *other != kind);
        sources.push((kind, Arc::new(source)));
    }

    /// Returns the problems of the selected kinds: the reported ones by name, and then those of each source.
    pub fn current(&self, is_selected: impl Fn(ProblemKind) -> bool) -> Vec<Problem> {
        let mut problems = self.reported();
        problems.retain(|problem| is_selected(problem.kind));
        // Sources take their own locks, so they are called without this one.
        let sources = self.lock().sources.clone();
        let selected = sources.iter().filter(|(kind, _)| is_selected(*kind));
        for (kind, source) in selected {
            let found = source();
            self.lock().note(*kind, false, found.iter().map(|problem| ("", problem)));
            problems.extend(found);
        }
        problems
    }

    pub(crate) fn reported(&self) -> Vec<Problem> {
        self.lock().reported.values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for ProblemRegistry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("ProblemRegistry").field(&self.reported()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(registry: &ProblemRegistry) -> Vec<String> {
        registry.current(|_| true).iter().map(Problem::to_string).collect()
    }

    #[test]
    fn new_message_updates_a_problem_until_it_is_resolved() {
        let registry = ProblemRegistry::default();
        let report =
            |message: Option<&str>| registry.report(ProblemKind::SINKS, message.map(Into::into));
        assert!(report(Some("1 suspended")));
        assert!(!report(Some("1 suspended")));
        assert!(report(Some("2 suspended")));
        assert_eq!(lines(&registry), ["sinks: 2 suspended"]);
        assert!(report(None));
        assert!(!report(None));
        assert!(lines(&registry).is_empty());
    }

    #[test]
    fn reported_problems_precede_those_of_the_latest_source() {
        let registry = ProblemRegistry::default();
        let kind = ProblemKind::KEY_PROVIDER;
        for message in ["replaced", "vault:a is failing"] {
            registry.set_source(kind, move || vec![Problem::new(kind, message.into())]);
        }
        registry.report(ProblemKind::SINKS, Some("1 suspended".into()));
        registry.report(ProblemKind::CRLS, Some("broken".into()));
        assert_eq!(lines(&registry), ["crls: broken", "sinks: 1 suspended", "vault:a is failing"]);
    }

    #[test]
    fn unselected_kinds_are_neither_listed_nor_queried() {
        let registry = ProblemRegistry::default();
        registry.set_source(ProblemKind::ALARM, || panic!("the source was queried"));
        registry.report(ProblemKind::CRLS, Some("missing".into()));
        registry.report(ProblemKind::SINKS, Some("failing".into()));
        let shared = registry.current(|kind| kind.scope == Scope::Cluster);
        assert_eq!(shared, [Problem::new(ProblemKind::SINKS, "failing".into())]);
    }
}
