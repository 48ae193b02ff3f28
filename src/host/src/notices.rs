//! The untyped interface to the [problem registry](crate::problems). New code reports a [`ProblemKind`].

pub use crate::problems::ProblemRegistry as Notices;
use crate::problems::{Problem, ProblemKind};

impl Notices {
    /// Sets this node's problem with this name, or clears it for `None`. Returns `false` if nothing changed.
    pub fn set(&self, name: &'static str, problem: Option<String>) -> bool {
        self.report(
            ProblemKind::all_kinds()
                .find(|kind| kind.name == name)
                .unwrap_or_else(|| ProblemKind::node(name)),
            problem,
        )
    }

    /// Returns the reported problems, one sentence each, without those of sources.
    pub fn all(&self) -> Vec<String> {
        self.reported().iter().map(Problem::to_string).collect()
    }
}
