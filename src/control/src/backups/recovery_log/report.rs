//! Reports the failures of replaying and of writing as one problem.

use std::sync::{Mutex, PoisonError};

use peat_gateway_host::problems::{Diagnosis, ProblemKind, ProblemRegistry};

pub(super) struct Reporter {
    problems: ProblemRegistry,
    failures: Mutex<Failures>,
}

#[derive(Default)]
pub(super) struct Failures {
    pub replay: Option<Diagnosis>,
    pub write: Option<Diagnosis>,
}

impl Reporter {
    pub(super) fn new(problems: ProblemRegistry, replay: Option<Diagnosis>) -> Self {
        let reporter = Self { problems, failures: Mutex::default() };
        reporter.update(|failures| failures.replay = replay);
        reporter
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Failures)) {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut failures);
        let mut problem = failures.replay.clone().or_else(|| failures.write.clone());
        if let Some(problem) = &mut problem
            && let Some(write) = &failures.write
            && failures.replay.is_some()
        {
            problem.cause = format!("{}; {}", write.cause, problem.cause);
        }
        if self.problems.diagnose(ProblemKind::RECOVERY_LOG, problem.clone())
            && let Some(problem) = problem
        {
            tracing::error!("{problem}");
        }
    }
}
